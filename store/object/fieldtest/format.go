package fieldtest

import (
	"bytes"
	"encoding"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// Format returns the encoded fields of values that are stored or sent between
// nodes: a line for each, with its type.
func Format(values ...any) []byte {
	var b bytes.Buffer
	for _, v := range values {
		t := reflect.TypeOf(v)
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		format(&b, t, t.Name())
	}
	return b.Bytes()
}

func format(b *bytes.Buffer, t reflect.Type, path string) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.BinaryMarshaler]()):
		for f := range t.Fields() {
			if name, ok := EncodedName(f); ok {
				if level, ok := f.Tag.Lookup("format"); ok {
					name += "(level " + level + ")"
				}
				format(b, f.Type, join(path, name))
			}
		}
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8, t.Kind() == reflect.Array:
		format(b, t.Elem(), path+"[]")
	case t.Kind() == reflect.Map:
		format(b, t.Elem(), path+"{}")
	default:
		fmt.Fprintf(b, "%s %s\n", path, kindOf(t))
	}
}

// kindOf returns the kind of a type as it is encoded, or the type's name if it
// has its own encoding.
func kindOf(t reflect.Type) string {
	if t.Kind() == reflect.Struct {
		return t.String()
	}
	return t.Kind().String()
}

// EncodedName returns a field's name in CBOR, which is the JSON name if it has
// none. It is empty for an embedded struct, whose fields belong to the parent.
func EncodedName(f reflect.StructField) (name string, ok bool) {
	tag, own := f.Tag.Lookup("cbor")
	if !own {
		return jsonName(f)
	}
	name, _, _ = strings.Cut(tag, ",")
	switch {
	case name == "-" || !f.IsExported():
		return "", false
	case name == "" && !f.Anonymous:
		return f.Name, true
	}
	return name, true
}

// Unchanged fails the test if the format differs from the one in a file: released
// versions decode it strictly and stop at an unknown field.
func Unchanged(tb testing.TB, file string, update bool, values ...any) {
	tb.Helper()
	UnchangedText(tb, file, update, Format(values...))
}

// UnchangedText is [Unchanged] for a format that is already described, with a line for each field.
func UnchangedText(tb testing.TB, file string, update bool, now []byte) {
	tb.Helper()
	if update {
		if err := os.WriteFile(file, now, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	released, err := os.ReadFile(file)
	if err != nil {
		tb.Fatal(err)
	}
	was, is := lines(released), lines(now)
	for l := range is {
		if !was[l] {
			tb.Errorf("%q is new or changed: released versions refuse it. Give it the tag format:\"LEVEL\" (see object.Format), then run this test with -update", l)
		}
	}
	for l := range was {
		if !is[l] {
			tb.Errorf("%q is missing: data that released versions have stored or sent would be refused", l)
		}
	}
}

func lines(text []byte) map[string]bool {
	all := map[string]bool{}
	for l := range strings.Lines(string(text)) {
		all[strings.TrimSpace(l)] = true
	}
	return all
}
