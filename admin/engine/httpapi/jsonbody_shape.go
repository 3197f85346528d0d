package httpapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
	"sync"
	"unicode"
)

// shape is what the scanner needs of a type. It is zero for an unknown type.
type shape struct {
	kind reflect.Kind
	// element is the type of the entries of a list or a map, and entrySize their size in bytes.
	element   reflect.Type
	entrySize int
	// fields are those of a struct, by their folded keys.
	fields map[string]reflect.StructField
}

// shapes caches shapeOf by type.
var shapes sync.Map

func shapeOf(t reflect.Type) *shape {
	if known, ok := shapes.Load(t); ok {
		return known.(*shape)
	}
	sh := newShape(bare(t))
	shapes.Store(t, sh)
	return sh
}

func newShape(t reflect.Type) *shape {
	if t == nil {
		return &shape{}
	}
	sh := &shape{kind: t.Kind()}
	switch sh.kind {
	case reflect.Map, reflect.Slice, reflect.Array:
		sh.element, sh.entrySize = t.Elem(), int(t.Elem().Size())
		if sh.element.Kind() == reflect.Pointer {
			sh.entrySize += int(sh.element.Elem().Size())
		}
	case reflect.Struct:
		sh.fields = fieldsOf(t)
	default:
	}
	return sh
}

// fieldsOf returns the fields that encoding/json decodes keys into.
func fieldsOf(t reflect.Type) map[string]reflect.StructField {
	fields := map[string]reflect.StructField{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key := folded(cmp.Or(name, f.Name)); fields[key].Type == nil && f.IsExported() && (name != "" || !f.Anonymous) {
			fields[key] = f
		}
	}
	return fields
}

// bare returns the type without its pointers, or nil if the type decodes itself.
func bare(t reflect.Type) reflect.Type {
	for t != nil {
		p := reflect.PointerTo(t)
		if p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
			return nil
		}
		if t.Kind() != reflect.Pointer {
			return t
		}
		t = t.Elem()
	}
	return nil
}

// folded returns the same text for all spellings of a key that encoding/json
// treats as equal.
func folded(key string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, key)
}
