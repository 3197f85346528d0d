package store_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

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

// withLevel7Fields writes one object for each field that level 6 holds in a text.
func withLevel7Fields(tx *store.Tx) {
	c := object.Copy(tx.Base().Cluster())
	c.Acknowledged = []object.Acknowledgement{{Key: "k", Code: "c", Wording: 2}}
	tx.Update(c)
	tx.Create(&object.Task{ID: "t", Status: swarm.TaskStatus{Message: "started"}, Served: object.Served{Ports: []uint16{80}}})
	tx.Create(&object.Stack{ID: "s", Variables: &object.StackVariables{Supplied: map[string][]string{".env": {"A"}}}})
}

func TestLevel7_IsStoredOnlyOnceTheSwarmHasIt(t *testing.T) {
	for _, level := range []object.Format{6, 7} {
		s := swarmOfNodes(t, nodeAt("m", swarm.NodeRoleManager, swarm.NodeStateReady, true))
		tx := store.Begin(s.Snapshot())
		withLevel7Fields(tx)
		if needs := tx.Needs(); needs != 6 {
			t.Errorf("the fields would raise the level to %d", needs)
		}
		if err := tx.Require(level); err != nil {
			t.Fatal(err)
		}
		command, err := tx.Encode(time.Time{})
		if err = errors.Join(err, s.Apply(s.Snapshot().Index+1, command)); err != nil {
			t.Fatal(err)
		}
		saved := save(t, s.Snapshot())
		for name, encoded := range map[string][]byte{"command": command, "snapshot": saved} {
			for part, ofLevel := range map[string]object.Format{
				"started; serves: 80": 6, "wording 2": 6, ".env:A": 6, "av\x06": 6, // the key "v" and the version in CBOR
				"Wording": 7, "Supplied": 7, "av\x07": 7,
			} {
				if has := bytes.Contains(encoded, []byte(part)); has != (level == ofLevel) {
					t.Errorf("at level %d, the %s has %q: %t", level, name, part, has)
				}
			}
		}
		restored := store.New()
		if err := restored.Restore(bytes.NewReader(saved)); err != nil {
			t.Fatal(err)
		}
		for _, snap := range []*store.Snapshot{s.Snapshot(), restored.Snapshot()} {
			task, _ := snap.Tasks.Get("t")
			stack, _ := snap.Stacks.Get("s")
			hasServed := task.Status.Message == "started" && len(task.Served.Ports) == 1
			if !hasServed || snap.Cluster().Acknowledged[0].Wording != 2 || len(stack.Variables.Supplied) != 1 {
				t.Errorf("at level %d: %+v, %+v, %+v", level, task, snap.Cluster().Acknowledged, stack.Variables)
			}
		}
		if !bytes.Equal(save(t, restored.Snapshot()), saved) {
			t.Errorf("at level %d, a replica that has restored the snapshot saves another", level)
		}
	}
}
