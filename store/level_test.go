package store_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

func nodeAt(name string, role swarm.NodeRole, state swarm.NodeState, updated bool) *object.Node {
	n := new(object.Node)
	n.ID, n.Description.Hostname = name, name
	n.Spec.Role, n.Status.State = role, state
	if updated {
		n.Description.Engine.Labels = object.WithFormat(nil)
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
	err := tx.Require(object.CurrentFormat)
	if err == nil || !strings.HasSuffix(err.Error(), ": off is down, old has level 2 (version unknown)") || !tx.Empty() {
		t.Errorf("got %v, %d changes", err, tx.Len())
	}
}

func TestRequire_RaisesTheLevelOfLogAndSnapshot(t *testing.T) {
	worker := nodeAt("worker", swarm.NodeRoleWorker, swarm.NodeStateReady, false)
	s := swarmOfNodes(t, nodeAt("new", swarm.NodeRoleManager, swarm.NodeStateReady, true), worker)
	version := func(n byte) []byte { return []byte{0x61, 'v', n} }
	if saved := save(t, s.Snapshot()); !bytes.Contains(saved[:8], version(2)) || bytes.Contains(saved, []byte("Format")) {
		t.Error("a released version cannot read the state before the level is raised")
	}
	promotion := store.Begin(s.Snapshot())
	if err := promotion.Promotable(worker); err != nil {
		t.Fatal(err)
	}

	tx := store.Begin(s.Snapshot())
	tx.Depart()
	if err := tx.Require(3); err != nil {
		t.Fatal(err)
	}
	if command, err := tx.Encode(time.Time{}); err != nil || !bytes.Contains(command[:8], version(3)) {
		t.Errorf("the command does not have the level as its version: %v", err)
	}
	if err := applyTx(s, tx); err != nil {
		t.Fatal(err)
	}
	saved, restored := save(t, s.Snapshot()), store.New()
	if err := restored.Restore(bytes.NewReader(saved)); err != nil || !bytes.Contains(saved[:8], version(3)) {
		t.Fatalf("the snapshot does not have the level as its version: %v", err)
	}
	if c := restored.Snapshot().Cluster(); c.Level() != 3 || c.GossipKeys.Departures != 1 {
		t.Errorf("level %d, %d departures", c.Level(), c.GossipKeys.Departures)
	}

	if err := applyTx(s, promotion); !errors.Is(err, store.ErrSequence) {
		t.Errorf("a promotion of an older node that was planned before: %v", err)
	}
	if err := store.Begin(s.Snapshot()).Promotable(worker); err == nil || !strings.Contains(err.Error(), "node worker cannot become a manager") {
		t.Errorf("a promotion of an older node: %v", err)
	}
}

func TestRequire_FailsIfAManagerWentBackMeanwhile(t *testing.T) {
	s := swarmOfNodes(t, nodeAt("m", swarm.NodeRoleManager, swarm.NodeStateReady, true))
	raise, back := store.Begin(s.Snapshot()), store.Begin(s.Snapshot())
	if err := raise.Require(3); err != nil {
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

func TestEncode_RefusesAFieldAboveTheSwarmsLevel(t *testing.T) {
	s := swarmOfNodes(t)
	tx := store.Begin(s.Snapshot())
	c := s.Snapshot().Cluster().Clone().(*object.Cluster)
	c.Format = 1 // a field of level 3 that does not raise the level
	tx.Update(c)
	if err := applyTx(s, tx); err == nil || !strings.Contains(err.Error(), "needs format level 3") {
		t.Errorf("got %v", err)
	}
}
