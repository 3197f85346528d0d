package timeline

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"skep/admin/api"
	"skep/appliance/history/gather"
	"skep/store/pace"
)

// A new manager can derive only the events that the swarm's objects still show. It copies the earlier ones from the
// other nodes, or they would be lost when the managers are replaced.

// Inherit copies the records of the swarm that this manager is missing, and then waits until ctx ends.
func (a *API) Inherit(ctx context.Context) error {
	const attempts, retry = 12, time.Second
	for i := 0; i < attempts && !a.recorder.config.Disabled && !a.inheritOnce(ctx); i++ {
		if err := pace.Pause(ctx, retry<<(i/2)); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

// inheritOnce reports whether every node that may have such records has replied.
func (a *API) inheritOnce(ctx context.Context) bool {
	snap, err := a.swarm.Replica()
	if err != nil || snap.Cluster() == nil || a.recorder.awaitLoad(ctx) != nil {
		return false
	}
	self, _, err := a.swarm.Nodes(a.swarm.ID())
	if err != nil || !self[0].Manager { // the replica has not caught up yet
		return false
	}
	managers := a.withManagers(self[0])
	// The manager that this one replaces may be a worker already.
	nodes, _, err := a.swarm.Nodes("")
	if err != nil { // there are too many
		nodes = managers
	}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n gather.Node) bool { return n.ID == self[0].ID })
	now := time.Now()
	replies, gaps := a.ask(ctx, filter{Since: now.Add(-api.HistoryKept), Until: now, Limit: 1, Swarm: swarmID(snap)}, nodes)
	for _, reply := range replies {
		a.recorder.journal.inherit(now, reply.Value)
	}
	return !slices.ContainsFunc(gaps, func(g api.HistoryGap) bool {
		isManager := slices.ContainsFunc(managers, func(n gather.Node) bool { return n.Name == g.Node })
		return g.Reason == api.GapNoResponse || g.Reason == api.GapDown && isManager
	})
}

// inherit adds the records of the swarm from another manager's reply, except those that this one has. An open problem
// is left out, because this manager records it by itself, and would never close the copy.
func (j *journal) inherit(now time.Time, reply nodeRecords) {
	isKnown := map[string]bool{}
	for _, r := range j.find(func(r *record) bool { return r.Shared }) {
		isKnown[r.ID] = true
	}
	for line := range bytes.Lines(reply.Lines) {
		var r record
		if len(line) <= slotSize && json.Unmarshal(line, &r) == nil && r.Shared && !r.isOpenProblem() && !isKnown[r.ID] {
			j.add(now, r)
		}
	}
}
