package volumes_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func TestLosesMost(t *testing.T) {
	for name, c := range map[string]struct {
		before, after, kept int64
		want                bool
	}{
		"everything is deleted":         {before: 1, want: true},
		"nine of ten":                   {before: 10, after: 1, kept: 1, want: true},
		"all, and a new one is written": {before: 2, after: 1, want: true},
		"SQLite has stopped":            {before: 3, after: 1, kept: 1},
		"half":                          {before: 100, after: 50, kept: 50},
		"all are rotated":               {before: 100, after: 100},
		"it was empty":                  {},
	} {
		if got := volumes.LosesMost(c.before, c.after, c.kept); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// swarmWith returns a swarm of the nodes a, b and c, which are ready unless states says otherwise.
func swarmWith(t *testing.T, v *object.Volume, states map[string]swarm.NodeState) *store.Snapshot {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	s.Write(t, func(tx *store.Tx) {
		for _, id := range []string{"a", "b", "c"} {
			n := &object.Node{Node: swarm.Node{ID: id, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}}
			if state, ok := states[id]; ok {
				n.Status.State = state
			}
			tx.Create(n)
		}
		tx.Create(v)
	})
	return s.Snapshot()
}

func TestPromotions(t *testing.T) {
	type states = map[string]swarm.NodeState
	type dirs = []volumes.DataDir
	var (
		home    = volumes.DataDir{Node: "a", Key: "home", Role: volumes.Home, Lineage: "r:9", Written: 9}
		image   = volumes.DataDir{Node: "a", Key: "image", Role: volumes.Home, Lineage: "r:3 x:5", Written: 99}
		standby = volumes.DataDir{Node: "b", Key: "standby", Role: volumes.Copy, Lineage: "r:8", Taken: 8, Written: 8}
		older   = volumes.DataDir{Node: "c", Key: "older", Role: volumes.Copy, Lineage: "r:6", Taken: 80, Written: 60} // by a wrong clock
		held    = volumes.DataDir{Node: "b", Key: "held", Role: volumes.Copy, Lineage: "r:8", Taken: 8, Shrinks: true}
		aside   = volumes.DataDir{Node: "c", Key: "aside", Role: volumes.Aside, Lineage: "r:2"}
		former  = volumes.DataDir{Node: "c", Key: "former", Role: volumes.Home, ID: "old", Lineage: "f:7"}
		its     = volumes.DataDir{Node: "b", Key: "its", Role: volumes.Aside, ID: "old", Lineage: "f:6", Written: 70}
		later   = volumes.DataDir{Node: "c", Key: "later", Role: volumes.Home, ID: "newer", Lineage: "r:9 n:4"}
		missed  = volumes.DataDir{Node: "c", Key: "missed", Role: volumes.Aside, Lineage: "r:7"}
		heir    = volumes.DataDir{Node: "b", Key: "heir", Role: volumes.Aside, ID: "newer", Lineage: "r:9 n:4:77"}
		tainted = volumes.DataDir{Node: "b", Key: "tainted", Role: volumes.Copy, Lineage: "r:3 x:4", Taken: 9}
		joined  = volumes.DataDir{Node: "a", Key: "joined", Role: volumes.Home, Lineage: "r:3 x:1", Epoch: 2}
		emptied = volumes.DataDir{Node: "a", Key: "emptied", Role: volumes.Home, Lineage: "r:9", Empty: true}
		blank   = volumes.DataDir{Node: "b", Key: "blank", Role: volumes.Copy, Lineage: "r:2", Taken: 8, Empty: true}
		foreign = volumes.DataDir{Node: "c", Key: "foreign", Role: volumes.Aside, ID: "other", Lineage: "o:1", Written: 9}
		stale   = volumes.DataDir{Node: "c", Key: "stale", Role: volumes.Aside, ID: "other", Lineage: "o:1", Written: 7}
		lagging = volumes.DataDir{Node: "c", Key: "lagging", Role: volumes.Copy, ID: "old", Lineage: "f:2", Taken: 2}
		beside  = object.Volume{Home: "a", Epoch: 1, Doubt: object.DoubtEarlier}
		onA     = object.Volume{Home: "a", Epoch: 1}
		behind  = object.Volume{Home: "a", Epoch: 1, Error: "behind"}
		down    = states{"a": swarm.NodeStateDown}
		copied  = object.Volume{Home: "a", Epoch: 1, Error: "behind", Doubt: object.DoubtBehind, Copies: []object.VolumeCopy{{Node: "b", Taken: 8}}}
	)
	for name, c := range map[string]struct {
		v      object.Volume
		states states
		dirs   dirs
		choice volumes.Choice
		// want is the key of the chosen data directory and its origin, or a part of the error.
		want string
	}{
		"a descendant wins, whatever the clocks say": {v: onA, states: down, dirs: dirs{standby, older}, want: "standby copy"},
		"a user names the node":                      {v: onA, states: down, dirs: dirs{standby, older}, choice: volumes.Choice{Node: "c"}, want: "older copy"},
		"a home that works is not replaced":          {v: onA, dirs: dirs{home, standby}, want: "which is up"},
		"nor one that may still run its task":        {v: onA, states: states{"a": swarm.NodeStateDisconnected}, dirs: dirs{standby}, want: "may still run"},
		"an older disk loses, although it has run":   {v: behind, dirs: dirs{image, standby}, want: "standby copy"},
		"also against what was set aside":            {v: object.Volume{Home: "a", Epoch: 1, Error: "behind", Doubt: object.DoubtBehind}, dirs: dirs{image, missed}, want: "missed kept"},
		"and what went on from that, beside a copy":  {v: object.Volume{Home: "a", Epoch: 1, Error: "behind", Doubt: object.DoubtBehind}, dirs: dirs{image, missed, tainted, heir}, want: "heir kept"},
		"and at a higher epoch":                      {v: object.Volume{Home: "a", Epoch: 2, Error: "behind", Doubt: object.DoubtBehind}, dirs: dirs{joined, standby}, want: "standby copy"},
		"unless a user prefers it":                   {v: behind, dirs: dirs{image, standby}, choice: volumes.Choice{Node: "a"}, want: "image home"},
		"it is not proposed while the copy is down":  {v: copied, states: states{"b": swarm.NodeStateDown}, dirs: dirs{image}, want: "bring that node back"},
		"but can be chosen then":                     {v: copied, states: states{"b": swarm.NodeStateDown}, dirs: dirs{image}, choice: volumes.Choice{Node: "a"}, want: "image home"},
		"a missing directory cannot be chosen":       {v: behind, dirs: dirs{standby}, choice: volumes.Choice{Node: "a"}, want: "has no complete copy"},
		"a copy that is held back is proposed":       {v: onA, dirs: dirs{home, held}, want: "held copy"},
		"agreeing with the home restarts nothing":    {v: onA, dirs: dirs{home, held}, choice: volumes.Choice{Node: "a"}, want: "home ."},
		"what was set aside is not proposed":         {v: onA, states: down, dirs: dirs{home, aside}, want: "ls --all"},
		"or has lost its files":                      {v: object.Volume{Home: "a", Epoch: 1, Error: "empty", Doubt: object.DoubtEmptied}, dirs: dirs{emptied, aside}, want: "aside kept"},
		"unless the volume has nothing else":         {v: behind, dirs: dirs{aside}, want: "aside kept"},
		"data that went on under a later record":     {v: onA, states: down, dirs: dirs{standby, later}, want: "later kept"},
		"another swarm's files beat an empty copy":   {v: onA, states: down, dirs: dirs{blank, foreign}, want: "foreign kept"},
		"unless they are older":                      {v: onA, states: down, dirs: dirs{blank, stale}, want: "blank copy"},
		"or the copy has files":                      {v: onA, states: down, dirs: dirs{standby, foreign}, want: "standby copy"},
		"but it can be named": {
			v: onA, dirs: dirs{home, aside}, choice: volumes.Choice{Data: map[string]string{"pg": aside.Handle()}, Replace: true}, want: "aside kept",
		},
		"a new volume takes a former swarm's newest": {dirs: dirs{its, former}, want: "former kept"},
		"one that has started empty takes it, too, although it was set aside": {
			v: beside, dirs: dirs{home, lagging, its}, want: "its kept",
		},
		"but not if a newer one is in place": {v: beside, dirs: dirs{home, former, its}, want: "former kept"},
		"nor unrelated data":                 {v: beside, dirs: dirs{home, lagging, foreign}, want: "lagging kept"},
		"what a later swarm has set aside beats an older disk": {
			v: object.Volume{Home: "a", Epoch: 1, Error: "behind", Doubt: object.DoubtBehind}, dirs: dirs{image, heir}, want: "heir kept",
		},
		"and not its older disk at a higher epoch": {
			dirs: dirs{its, {Node: "a", Key: "reopened", Role: volumes.Aside, ID: "old", Lineage: "f:2 x:1", Epoch: 2, Written: 20}}, want: "its kept",
		},
	} {
		v := &c.v
		v.ID, v.Name = "id", "pg"
		s := swarmWith(t, v, c.states)
		for i := range c.dirs {
			d := &c.dirs[i]
			d.Name, d.Whole, d.Epoch = "pg", true, max(d.Epoch, 1)
			if d.ID == "" {
				d.ID = "id"
			}
		}
		var got string
		if ps, err := volumes.Promotions(s, volumes.Named(s, "pg"), c.dirs, c.choice); err != nil {
			got = err.Error()
		} else {
			got = ps[0].Key + " " + string(volumes.Promoted(s, ps[0], c.dirs).Origin) + "."
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLastCopiesOn(t *testing.T) {
	copies := []object.VolumeCopy{{Node: "b", Taken: 8}, {Node: "c", Taken: 6}}
	for state, want := range map[swarm.NodeState]string{swarm.NodeStateReady: "", swarm.NodeStateDown: "pg"} {
		s := swarmWith(t, &object.Volume{ID: "id", Name: "pg", Home: "a", Copies: copies}, map[string]swarm.NodeState{"a": state})
		if got := strings.Join(volumes.LastCopiesOn(s, "b"), ""); got != want || len(volumes.LastCopiesOn(s, "c")) > 0 {
			t.Errorf("with a home that is %s: got %q", state, got)
		}
	}
}

func TestPromoted_KnowsTheSizeOfTheChosenData(t *testing.T) {
	s := swarmWith(t, &object.Volume{ID: "id", Name: "pg"}, nil)
	dir := volumes.DataDir{Node: "a", Role: volumes.Aside, Size: 4096, Files: 3}
	if v := volumes.Promoted(s, volumes.Promotion{Volume: volumes.Named(s, "pg"), DataDir: dir}, nil); v.Size != 4096 || v.Files != 3 {
		t.Errorf("got %d bytes in %d files", v.Size, v.Files)
	}
}
