package store

import (
	"reflect"
	"testing"
)

func TestKinds_CoverTheTablesOfASnapshot(t *testing.T) {
	tables := 0
	for field, value := range reflect.ValueOf(empty()).Elem().Fields() {
		if !field.Type.Implements(reflect.TypeFor[anyTable]()) {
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
