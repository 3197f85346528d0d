package store_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// nextLevel stands for a level that a later version adds.
const nextLevel = object.CurrentFormat + 1

func nodeAt(name string, role swarm.NodeRole, state swarm.NodeState, updated bool) *object.Node {
	n := new(object.Node)
	n.ID, n.Description.Hostname = name, name
	n.Spec.Role, n.Status.State = role, state
	if updated {
		n.Description.Engine.Labels = map[string]string{labelspec.Format: fmt.Sprint(nextLevel)}
	}
	return n
}

func applyTx(s *store.Store, tx *store.Tx) error {
	command, err := tx.Encode(time.Time{})
	if err != nil {
		return err
	}
	return s.Apply(s.Snapshot().Index+1, command)
}

func swarmOfNodes(t *testing.T, nodes ...*object.Node) *store.Store {
	t.Helper()
	s := store.New()
	tx := store.Begin(s.Snapshot())
	tx.Create(&object.Cluster{ID: "swarm"})
	for _, n := range nodes {
		tx.Create(n)
	}
	if err := applyTx(s, tx); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRequire_NamesTheManagersThatAreBehind(t *testing.T) {
	s := swarmOfNodes(t,
		nodeAt("new", swarm.NodeRoleManager, swarm.NodeStateReady, true),
		nodeAt("old", swarm.NodeRoleManager, swarm.NodeStateReady, false),
		nodeAt("off", swarm.NodeRoleManager, swarm.NodeStateDown, true),
		nodeAt("worker", swarm.NodeRoleWorker, swarm.NodeStateReady, false))
	tx := store.Begin(s.Snapshot())
	if err := tx.Require(object.BaseFormat); err != nil || !tx.Empty() {
		t.Errorf("the level that the swarm has: %v, %d changes", err, tx.Len())
	}
	err := tx.Require(nextLevel)
	if err == nil || !strings.HasSuffix(err.Error(), ": off is down, old has level 6 (version unknown)") || !tx.Empty() {
		t.Errorf("got %v, %d changes", err, tx.Len())
	}
}

func TestRequire_FailsIfAManagerWentBackMeanwhile(t *testing.T) {
	s := swarmOfNodes(t, nodeAt("m", swarm.NodeRoleManager, swarm.NodeStateReady, true))
	raise, back := store.Begin(s.Snapshot()), store.Begin(s.Snapshot())
	if err := raise.Require(nextLevel); err != nil {
		t.Fatal(err)
	}
	n := s.Snapshot().Get(object.KindNode, "m").Clone().(*object.Node)
	n.Description.Engine.Labels = nil
	back.Update(n)
	if err := applyTx(s, back); err != nil {
		t.Fatal(err)
	}
	if err := applyTx(s, raise); !errors.Is(err, store.ErrSequence) {
		t.Errorf("got %v", err)
	}
}

func TestRequire_RaisesTheLevelOfTheSnapshotAndBarsOlderNodes(t *testing.T) {
	worker := nodeAt("worker", swarm.NodeRoleWorker, swarm.NodeStateReady, false)
	s := swarmOfNodes(t, nodeAt("new", swarm.NodeRoleManager, swarm.NodeStateReady, true), worker)
	if err := store.Begin(s.Snapshot()).Promotable(worker); err != nil {
		t.Fatal(err)
	}
	tx := store.Begin(s.Snapshot())
	tx.Depart()
	if err := errors.Join(tx.Require(nextLevel), applyTx(s, tx)); err != nil {
		t.Fatal(err)
	}
	if c := s.Snapshot().Cluster(); c.Level() != nextLevel || c.GossipKeys.Departures != 1 {
		t.Errorf("level %d, %d departures", c.Level(), c.GossipKeys.Departures)
	}
	if err := store.New().Restore(bytes.NewReader(save(t, s.Snapshot()))); err == nil || !strings.Contains(err.Error(), "reads levels up to") {
		t.Errorf("a version without the level reads the snapshot: %v", err)
	}
	if err := store.Begin(s.Snapshot()).Promotable(worker); err == nil || !strings.Contains(err.Error(), "node worker cannot become a manager") {
		t.Errorf("a promotion of an older node: %v", err)
	}
}

// swarmAt returns the state of a swarm that an earlier version has left at a level, with a manager that is down.
func swarmAt(t *testing.T, level object.Format) *store.Store {
	t.Helper()
	var changes []map[string]any
	for _, o := range []object.Object{&object.Cluster{ID: "swarm", Format: level}, nodeAt("off", swarm.NodeRoleManager, swarm.NodeStateDown, false)} {
		encoded, err := object.Encode(o)
		if err != nil {
			t.Fatal(err)
		}
		changes = append(changes, map[string]any{"op": "create", "kind": o.Kind(), "object": encoded})
	}
	s := store.New()
	command, err := object.Encode(map[string]any{"v": 1, "type": "change", "time": time.Time{}, "changes": changes})
	if err = errors.Join(err, s.Apply(1, command)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEncode_FirstChangeRaisesAnEarlierSwarmToTheBase(t *testing.T) {
	for name, change := range map[string]func(*store.Tx){
		"a task":    func(tx *store.Tx) { tx.Create(&object.Task{ID: "t"}) },
		"the swarm": (*store.Tx).Depart,
	} {
		for _, level := range []object.Format{0, 3, 4, 5} {
			s := swarmAt(t, level)
			if got := s.Snapshot().Cluster().Format; got != level {
				t.Fatalf("reading has changed level %d to %d, which other replicas do not do", level, got)
			}
			tx := store.Begin(s.Snapshot())
			change(tx)
			if err := applyTx(s, tx); err != nil {
				t.Fatal(err)
			}
			raised := s.Snapshot().Cluster()
			if kept := s.Snapshot().Tasks.Len() + int(raised.GossipKeys.Departures); raised.Format != object.BaseFormat || kept != 1 {
				t.Errorf("a change of %s at level %d: level %d, %d changes kept", name, level, raised.Format, kept)
			}
			tx = store.Begin(s.Snapshot())
			tx.Create(&object.Task{ID: "next"})
			if err := applyTx(s, tx); err != nil || s.Snapshot().Cluster().Version != raised.Version {
				t.Errorf("the second change has written the swarm again: %v", err)
			}
		}
	}
}
