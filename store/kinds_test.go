package store

import (
	"reflect"
	"strings"
	"testing"
)

func TestKinds_CoverTheTablesOfASnapshot(t *testing.T) {
	tables := 0
	for field, value := range reflect.ValueOf(empty()).Elem().Fields() {
		if !strings.HasPrefix(field.Type.String(), "*store.Table[") {
			continue
		}
		tables++
		if value.IsNil() {
			t.Errorf("Snapshot.%s has no entry in kinds", field.Name)
		}
	}
	if len(kinds) != tables || len(kindByName) != tables {
		t.Errorf("%d entries with %d different names for %d tables", len(kinds), len(kindByName), tables)
	}
}

func TestKinds_LastSectionIsAlwaysSaved(t *testing.T) {
	if last := kinds[len(kinds)-1]; last.optional() {
		t.Errorf("%s is the last kind, so a snapshot that is truncated before it would be accepted", last.kind())
	}
}

// The comment of [Table] says what a B-tree in these types would cost.
func TestSnapshot_ShowsNoTreeToItsImporters(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var visit func(path string, typ reflect.Type)
	visit = func(path string, typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		switch kind := typ.Kind(); {
		case strings.HasSuffix(typ.PkgPath(), "/btree"):
			t.Errorf("%s is a %s", path, typ)
		case kind == reflect.Struct:
			for field := range typ.Fields() {
				visit(path+"."+field.Name, field.Type)
			}
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			visit(path, typ.Elem())
		}
	}
	visit("Store", reflect.TypeFor[Store]())
	visit("Snapshot", reflect.TypeFor[Snapshot]())
}
