package volumes

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
	rules "skep/store/volumes"
)

func TestPass_AVolumeWithFailoverLeavesBeforeAReboot(t *testing.T) {
	for name, c := range map[string]struct {
		// shutsDown is set if the home reports a shutdown. Otherwise a user has begun its maintenance.
		shutsDown, stillWrites, standbyShutsDown, oneManager bool
		// wroteSince is set if the copy is from before the tasks stopped, and failing if its last sync has failed.
		wroteSince, failing bool
		option              string
		want                object.MovePhase
	}{
		"the standby has every write": {shutsDown: true, want: object.MoveStopping},
		"the standby needs one sync":  {shutsDown: true, wroteSince: true, want: object.MoveStopping},
		"its syncs are failing":       {shutsDown: true, wroteSince: true, failing: true},
		"the swarm has one manager":   {shutsDown: true, oneManager: true, want: object.MoveStopping},
		"the task is still stopping":  {shutsDown: true, stillWrites: true},
		"the standby shuts down too":  {shutsDown: true, standbyShutsDown: true},
		"it is to wait for its home":  {shutsDown: true, option: "1m"},
		"a user's maintenance":        {want: object.MoveCopying},
		"it is to wait for that":      {option: "1m"},
	} {
		l := newLeased()
		l.nodes["a"].Spec.Labels = map[string]string{labelspec.Maintenance: "active"}
		l.nodes["a"].Spec.Availability = swarm.NodeAvailabilityDrain
		if c.shutsDown {
			l.shutdown = &rules.Shutdown{Stopped: map[string]int64{"id": 1}}
		}
		if c.stillWrites {
			l.shutdown.Stopped["id"] = 0
		}
		if c.wroteSince {
			l.shutdown.Stopped["id"] = ago(0)
		}
		if c.failing {
			l.v.Copies[0].Error = "no room"
		}
		if c.oneManager {
			l.nodes["a"].ManagerStatus = nil
			l.nodes["c"].ManagerStatus = nil
		}
		if c.option != "" {
			l.v.Options["failover_after"] = c.option
		}
		s, d := storetest.New(t), l.disks()
		if standby := d.inventories["b"]; c.standbyShutsDown {
			standby.Shutdown = new(rules.Shutdown)
			d.inventories["b"] = standby
		}
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.BaseFormat}) })
		r := newPass(s.Write(t, func(tx *store.Tx) {
			for _, n := range l.nodes {
				tx.Create(n)
			}
			tx.Create(l.v)
		}), d, noon)
		r.failovers.renewals = l
		r.failovers.newKey = func() []byte { return []byte("second") }
		r.decide()
		var got object.MovePhase
		if move := r.byID["id"].Move; move != nil && move.To == "b" {
			got = move.Phase
		}
		if got != c.want {
			t.Errorf("%s: the phase of the move is %q, want %q", name, got, c.want)
		}
	}
}

func TestPass_RemembersAStopOnlyUntilTheHomeIsBack(t *testing.T) {
	for state, want := range map[string]int64{"down": 7, "": 0} {
		r := twoVolumes{pg: object.Volume{Stopped: 7}, nodes: map[string]string{"a": state}}.settle(t)
		if got := r.byID["id"].Stopped; got != want {
			t.Errorf("with a home that is %q: stopped at %d, want %d", state, got, want)
		}
	}
}
