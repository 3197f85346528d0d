package store

import (
	"flag"
	"testing"

	"skep/store/object/fieldtest"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// TestFormat_Unchanged guards what is in the log and in snapshots.
func TestFormat_Unchanged(t *testing.T) {
	all := []any{command{}, savedHeader{}, savedSection{}}
	for _, k := range kinds {
		all = append(all, k.newObject())
	}
	fieldtest.Unchanged(t, "testdata/format.txt", *update, all...)
}
