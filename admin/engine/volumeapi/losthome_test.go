package volumeapi

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestLostHomeNotes_NameADisconnectedHomeAndANewerCopy(t *testing.T) {
	const up, down = swarm.NodeStateReady, swarm.NodeStateDown
	const backedUp = 100
	for name, c := range map[string]struct {
		home, standby swarm.NodeState
		copied        int64
		want          []string
	}{
		"the home works":       {home: up, standby: up, copied: backedUp + 1},
		"the copy is older":    {home: down, standby: up, copied: backedUp - 1, want: []string{"If a is only disconnected"}},
		"the copy is newer":    {home: down, standby: up, copied: backedUp + 1, want: []string{"run: skep volume promote pg", "If a is only disconnected"}},
		"its node is down too": {home: down, standby: down, copied: backedUp + 1, want: []string{"bring that node back", "If a is only disconnected"}},
	} {
		s := storetest.New(t).Write(t, func(tx *store.Tx) {
			for id, state := range map[string]swarm.NodeState{"a": c.home, "b": c.standby} {
				n := new(object.Node)
				n.ID = id
				n.Status.State = state
				tx.Create(n)
			}
		})
		v := &object.Volume{Name: "pg", Home: "a", Copies: []object.VolumeCopy{{Node: "b", Taken: c.copied}}}
		if got := lostHomeNotes(s, v, object.Backup{Taken: backedUp}, time.Unix(1, 0)); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
