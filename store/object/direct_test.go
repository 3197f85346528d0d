package object_test

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"skep/store/object"
	"skep/store/object/direct"
)

// generalTask has no methods of [object.Direct], so the general codec handles it.
type generalTask object.Task

// vary makes parts of v zero or empty, and gives numbers and strings all sizes.
func vary(r *rand.Rand, v reflect.Value) {
	switch {
	case !v.CanSet():
	case r.IntN(5) == 0:
		v.SetZero()
	case v.CanInt():
		v.SetInt(int64(r.Uint64()) >> r.IntN(64))
	case v.CanUint():
		v.SetUint(r.Uint64() >> r.IntN(64))
	case v.Kind() == reflect.String:
		v.SetString(v.String() + strings.Repeat("é", r.IntN(300)>>r.IntN(9)))
	case v.Kind() == reflect.Pointer:
		vary(r, v.Elem())
	case v.Kind() == reflect.Slice:
		v.SetLen(r.IntN(v.Len() + 1))
		for i := range v.Len() {
			vary(r, v.Index(i))
		}
	case v.Kind() == reflect.Struct:
		for _, f := range v.Fields() {
			vary(r, f)
		}
	}
}

func encoded(tb testing.TB, v any) []byte {
	tb.Helper()
	b, err := object.Encode(v)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

func decodesAlike(t *testing.T, b []byte) {
	t.Helper()
	var got, want object.Task
	err, wantErr := object.Decode(b, &got), object.Decode(b, (*generalTask)(&want))
	if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
		t.Fatalf("%x:\ngot  %+v, %v\nwant %+v, %v", b, got, err, want, wantErr)
	}
}

// It also fails for a new field that taskwrite.go or taskread.go lacks.
func TestDirect_ATaskIsAsTheGeneralCodecHasIt(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		task := filled(r, object.KindTask).(*object.Task)
		vary(r, reflect.ValueOf(task).Elem())
		b := encoded(t, task)
		if want := encoded(t, (*generalTask)(task)); !bytes.Equal(b, want) {
			t.Fatalf("%+v:\ngot  %x\nwant %x", task, b, want)
		}
		reader := direct.NewReader(b)
		if new(object.Task).ReadDirect(reader); !reader.Done() {
			t.Fatalf("%x needs the general decoder", b)
		}
		decodesAlike(t, b)
		decodesAlike(t, b[:r.IntN(len(b))])
		for range 10 {
			damaged := bytes.Clone(b)
			damaged[r.IntN(len(b))] ^= 1 << r.IntN(8)
			decodesAlike(t, damaged)
		}
	}
}

func FuzzDirectTask(f *testing.F) {
	f.Add(encoded(f, filled(rand.New(rand.NewPCG(1, 2)), object.KindTask)))
	f.Fuzz(decodesAlike)
}
