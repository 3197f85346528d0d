package store_test

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// releasedRecord is a record as 00189eb stores it.
const releasedRecord = `{"ID":"id","Name":"cache","Platform":"linux/amd64","Request":{"Image":"redis"},"Minor":44,"Role":"operator",` +
	`"Current":{"Node":"b","Container":"2"},"Running":true,"Starting":true,"Replaced":[{"Node":"a","Container":"1"}],"Error":"why"}`

func write(t *testing.T, s *store.Store, do func(tx *store.Tx) error) {
	t.Helper()
	tx := store.Begin(s.Snapshot())
	if err := do(tx); err != nil {
		t.Fatal(err)
	}
	command, err := tx.Encode(time.Unix(int64(s.Snapshot().Index), 0))
	if err = errors.Join(err, s.Apply(s.Snapshot().Index+1, command)); err != nil {
		t.Fatal(err)
	}
}

func withReleasedRecord(t *testing.T) *store.Store {
	t.Helper()
	s := swarmOfNodes(t, nodeAt("m", swarm.NodeRoleManager, swarm.NodeStateReady, true))
	c := &object.Config{Config: swarm.Config{ID: "id", Spec: swarm.ConfigSpec{Data: []byte(releasedRecord)}}}
	c.Spec.Name, c.Spec.Labels = "pool/cache.id", map[string]string{"a": "b"}
	write(t, s, func(tx *store.Tx) error { tx.Create(c); return nil })
	return s
}

func put(p *object.PoolContainer) func(*store.Tx) error {
	return func(tx *store.Tx) error { store.PutPoolRecord(tx, p); return nil }
}

func TestPoolRecord_MovesToItsKindWhole(t *testing.T) {
	s := withReleasedRecord(t)
	was, _ := s.Snapshot().Configs.Get("id")
	old := s.Snapshot().PoolRecord("id")
	write(t, s, put(old))
	restored := store.New()
	if err := restored.Restore(bytes.NewReader(save(t, s.Snapshot()))); err != nil {
		t.Fatal(err)
	}
	snap := restored.Snapshot()
	all := slices.Collect(snap.PoolRecords())
	if len(all) != 1 || snap.Configs.Len() != 0 || snap.PoolRecordMoves("id") {
		t.Fatalf("%d records, %d configs", len(all), snap.Configs.Len())
	}
	if is := all[0].Config(); !reflect.DeepEqual(is.Spec, was.Spec) || !is.CreatedAt.Equal(was.CreatedAt) {
		t.Errorf("got %+v, want %+v", is, was)
	}
	for name, do := range map[string]func(*store.Tx, *object.PoolContainer){"put": store.PutPoolRecord, "delete": store.DeletePoolRecord} {
		tx := store.Begin(s.Snapshot())
		if do(tx, old); !errors.Is(applyTx(s, tx), store.ErrSequence) {
			t.Errorf("a %s of the version before the move is not out of sequence", name)
		}
	}
	write(t, s, func(tx *store.Tx) error { store.DeletePoolRecord(tx, all[0]); return nil })
	if s.Snapshot().PoolRecord("id") != nil {
		t.Error("it is not removed")
	}
}

func TestPoolRecord_StaysAConfigWhileAServiceMountsIt(t *testing.T) {
	s := withReleasedRecord(t)
	write(t, s, func(tx *store.Tx) error {
		c := &swarm.ContainerSpec{Configs: []*swarm.ConfigReference{{ConfigID: "id"}}}
		store.CreateService(tx, swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: c}}, nil)
		return nil
	})
	write(t, s, put(s.Snapshot().PoolRecord("id")))
	if s.Snapshot().Configs.Len() != 1 || s.Snapshot().PoolContainers.Len() != 0 {
		t.Error("the service has lost its config")
	}
}
