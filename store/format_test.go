package store

import (
	"flag"
	"testing"

	"skep/store/object"
	"skep/store/object/fieldtest"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// TestFormat_Unchanged guards what is in the log and in snapshots.
func TestFormat_Unchanged(t *testing.T) {
	all := []any{command{}, savedHeader{}, savedSection{}}
	for _, k := range []object.Kind{
		object.KindCluster, object.KindNode, object.KindService, object.KindRevision, object.KindTask,
		object.KindSecret, object.KindConfig, object.KindNetwork, object.KindStandaloneAttachment, object.KindPoolContainer,
	} {
		all = append(all, object.New(k))
	}
	if kinds := len(empty().tables()); len(all) != 3+kinds {
		t.Fatalf("there are %d kinds of objects", kinds)
	}
	fieldtest.Unchanged(t, "testdata/format.txt", *update, all...)
}
