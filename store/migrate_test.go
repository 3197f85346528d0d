package store_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

var dbHome = []object.Home{{Service: "db", Slot: 1, Volumes: []string{"data"}}}

// withOlderForms writes a home and a rebalanced task as swarms below level 4 did.
func withOlderForms(tx *store.Tx) {
	n := nodeAt("n", swarm.NodeRoleWorker, swarm.NodeStateReady, true)
	n.Spec.Labels = map[string]string{"own": "1", "skep.home.db.1": "data"}
	tx.Create(n)
	tx.Create(&object.Task{ID: "t", NotBefore: 1})
}

func withFields(tx *store.Tx) {
	n := nodeAt("n", swarm.NodeRoleWorker, swarm.NodeStateReady, true)
	n.Spec.Labels = map[string]string{"own": "1"}
	n.Homes = dbHome
	tx.Create(n)
	tx.Create(&object.Task{ID: "t", Rebalanced: true})
}

func expectFields(t *testing.T, s *store.Snapshot) {
	t.Helper()
	if n, _ := s.Nodes.Get("n"); !reflect.DeepEqual(n.Homes, dbHome) || len(n.Spec.Labels) != 1 {
		t.Errorf("the node has the homes %+v and the labels %v", n.Homes, n.Spec.Labels)
	}
	if task, _ := s.Tasks.Get("t"); !task.Rebalanced || task.NotBefore != 0 {
		t.Errorf("the task is %+v", task)
	}
}

func expectFieldsAfterRestore(t *testing.T, saved []byte) {
	t.Helper()
	restored := store.New()
	if err := restored.Restore(bytes.NewReader(saved)); err != nil {
		t.Fatal(err)
	}
	expectFields(t, restored.Snapshot())
}

func TestMigrate_OlderFormsBecomeFields(t *testing.T) {
	for name, write := range map[string]func(*store.Tx){"older forms": withOlderForms, "fields": withFields} {
		s := swarmOfNodes(t, nodeAt("m", swarm.NodeRoleManager, swarm.NodeStateReady, true))
		tx := store.Begin(s.Snapshot())
		write(tx)
		if err := applyTx(s, tx); err != nil {
			t.Fatal(name, err)
		}
		saved := save(t, s.Snapshot())
		if !bytes.Contains(saved, []byte("Homes")) || bytes.Contains(saved, []byte("skep.home.")) {
			t.Errorf("%s: the snapshot has the older form", name)
		}
		expectFields(t, s.Snapshot())
		expectFieldsAfterRestore(t, saved)
	}
}
