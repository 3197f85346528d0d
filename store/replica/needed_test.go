package replica_test

import (
	"testing"

	"github.com/hashicorp/raft"

	"skep/store/needs"
	"skep/store/replica"
	"skep/store/storetest"
)

// TestInbox_IsNeeded simulates members that lack a part of the inbox, one after
// another: each is missed.
func TestInbox_IsNeeded(t *testing.T) {
	needs.Slow(t)
	const tries = 200 // as many as TestSimulation has; one in ten finds it
	for name, past := range map[string]func(m *replica.Member, command any) bool{
		"entries that a member has": func(_ *replica.Member, command any) bool {
			_, ok := command.(*raft.AppendEntriesRequest)
			return ok
		},
		"snapshots that a member has": func(_ *replica.Member, command any) bool {
			_, ok := command.(*raft.InstallSnapshotRequest)
			return ok
		},
		"snapshots that the log contradicts": func(m *replica.Member, command any) bool {
			s, ok := command.(*raft.InstallSnapshotRequest)
			return ok && m.Contradicts(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bug := storetest.Bug{Opened: func(m *replica.Member) { m.Past(past) }}
			for seed := range uint64(tries) {
				if bad := storetest.Simulate(t, seed+1, 0, bug).Trace.Violations(); len(bad) > 0 {
					t.Logf("seed %d: %s", seed+1, bad[0])
					return
				}
			}
			t.Errorf("not missed in %d simulations", tries)
		})
	}
}
