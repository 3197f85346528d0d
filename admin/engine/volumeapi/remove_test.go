package volumeapi_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/volumeapi"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestCheckNodeRemoval_AsksForTheHomeOnlyIfItIsLost(t *testing.T) {
	for homeState, want := range map[swarm.NodeState]string{
		swarm.NodeStateDown:  "Bring this node or their home nodes back online",
		swarm.NodeStateReady: "If that machine is lost, or you do not need those writes, use --force",
	} {
		home, standby := &object.Node{}, &object.Node{}
		home.ID, home.Status.State = "a", homeState
		standby.ID, standby.Status.State = "b", swarm.NodeStateDown
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: 4}) })
		s.Write(t, func(tx *store.Tx) {
			tx.Create(home)
			tx.Create(standby)
			tx.Create(&object.Volume{ID: "id", Name: "pg", Home: "a", Copies: []object.VolumeCopy{{Node: "b", Taken: 8, Ahead: true}}})
		})
		if err := volumeapi.CheckNodeRemoval(s.Snapshot(), standby); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with a home that is %s: %v", homeState, err)
		}
	}
}
