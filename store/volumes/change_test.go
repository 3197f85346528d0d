package volumes_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func TestAbandon_CountsWhatADrainMustNotRepeatAtOnce(t *testing.T) {
	for move, want := range map[object.VolumeMove]int{
		{Phase: object.MoveCopying}:              0,
		{Phase: object.MoveCopying, Drain: true}: 1,
		{Phase: object.MoveStopping}:             1,
	} {
		v := &object.Volume{Home: "a", Move: &move}
		if volumes.Abandon(v, "no", time.Now()); v.MoveFailures != want || v.MoveError != "no" {
			t.Errorf("%+v: got %d failures and %q", move, v.MoveFailures, v.MoveError)
		}
	}
}

func TestRecovery_BringsTheOtherVolumesOfATask(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}}
	spec.Name = "db"
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "img"}
	s.Write(t, func(tx *store.Tx) {
		for _, id := range []string{"a", "b"} {
			tx.Create(&object.Node{Node: swarm.Node{ID: id, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}})
		}
		for _, name := range []string{"pg", "wal", "unrelated"} {
			tx.Create(&object.Volume{ID: name, Name: name, Home: "a", Epoch: 1})
		}
		for _, name := range []string{"pg", "wal"} {
			c := spec.TaskTemplate.ContainerSpec
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/" + name})
		}
		store.CreateService(tx, spec, nil)
	})
	s.Write(t, func(tx *store.Tx) {
		r := volumes.Recovery{Node: "b", Promotions: []volumes.Promotion{{Volume: volumes.Named(tx.Base(), "pg"), DataDir: volumes.DataDir{Node: "b"}}}}
		for _, v := range r.Records(tx.Base(), nil, time.Now()) {
			tx.Update(v)
		}
	})
	for v := range s.Snapshot().Volumes.All() {
		if follows := v.Move != nil && v.Move.To == "b"; follows != (v.Name == "wal") {
			t.Errorf("volume %s has the move %+v", v.Name, v.Move)
		}
	}
}
