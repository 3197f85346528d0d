package store

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"skep/store/object"
)

// Members of all versions must accept the same commands.
func TestCommand_IsAsTheGeneralCodecHasIt(t *testing.T) {
	type general command // without the methods of object.Direct
	changes := []change{{}, {opDelete, object.KindNode, "id", 1 << 40, nil}, {opUpdate, object.KindTask, "", 300, []byte("task")}}
	for _, c := range []command{
		{Changes: []change{}},
		{commandVersion, commandChange, time.Unix(1e9, 5), changes, nil},
		{2, "other", time.Unix(1, 0), changes[:1], []expectation{{}, {object.KindSecret, "id", 7}}},
	} {
		b, _ := object.Encode(&c)
		if want, err := object.Encode((*general)(&c)); err != nil || !bytes.Equal(b, want) {
			t.Fatalf("got  %x\nwant %x, %v", b, want, err)
		}
		for i := range len(b) * 256 { // every value of every byte
			changed := bytes.Clone(b)
			changed[i/256] = byte(i)
			var got, want command
			err, wantErr := object.Decode(changed, &got), object.Decode(changed, (*general)(&want))
			if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
				t.Fatalf("%x:\ngot  %+v, %v\nwant %+v, %v", changed, got, err, want, wantErr)
			}
		}
	}
}
