package reports

import (
	"context"
	"log/slog"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/problems"
	"skep/appliance/membership"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/homes"
)

// reportsTimeout limits how long a manager waits for the leader's list of reports.
const reportsTimeout = 3 * time.Second

// Exchange carries reports to the leader, and has those of all nodes while this node leads.
type Exchange struct {
	Membership *membership.Membership
	Logger     *slog.Logger

	board Board
}

// Routes returns the leader's routes.
func (e *Exchange) Routes() []control.Route {
	return []control.Route{
		{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /report", Handler: control.Handle(e.takeReport)},
		{For: []control.Class{control.Manager}, Pattern: "POST /reports", Handler: control.Handle(e.listReports)},
	}
}

// Send sends this node's report to the leader.
func (e *Exchange) Send(ctx context.Context, r *Report) (*Receipt, error) {
	return membership.CallLeader(ctx, e.Membership, "/report", r, func() (*Receipt, error) {
		return e.takeReport(ctx, pki.Node{ID: e.Membership.NodeID()}, r)
	})
}

// takeReport stores a node's report while this node leads.
func (e *Exchange) takeReport(ctx context.Context, from pki.Node, r *Report) (*Receipt, error) {
	s, err := e.leaderState()
	if err != nil {
		return nil, err
	}
	if err := e.forgetVolumes(ctx, from.ID, r.Gone); err != nil {
		// The receipt names them again.
		e.Logger.DebugContext(ctx, "could not remove the marks of removed volumes", "node", from.ID, "err", err)
	}
	return e.board.Put(s, from.ID, r, time.Now()), nil
}

// listReports returns the nodes' reports while this node leads.
func (e *Exchange) listReports(context.Context, pki.Node, *struct{}) (*List, error) {
	s, err := e.leaderState()
	if err != nil {
		return nil, err
	}
	return e.board.List(s, time.Now()), nil
}

// leaderState returns the swarm's state if this node leads, else an error that names the leader.
func (e *Exchange) leaderState() (*store.Snapshot, error) {
	if err := e.Membership.Leading(); err != nil {
		return nil, err
	}
	return e.Membership.Replica()
}

// All returns the reports of the swarm's nodes on any manager.
func (e *Exchange) All(ctx context.Context) problems.Reports {
	if s := e.Membership.Stats(); s == nil || s.Raft == nil || !s.Raft.HasLeader {
		return problems.Reports{Unknown: "this manager knows of no leader"}
	}
	ctx, cancel := context.WithTimeout(ctx, reportsTimeout)
	defer cancel()
	list, err := membership.CallLeader(ctx, e.Membership, "/reports", &struct{}{}, func() (*List, error) {
		return e.listReports(ctx, pki.Node{}, nil)
	})
	switch {
	case errdefs.IsNotFound(err):
		return problems.Reports{Unknown: "the leader runs an earlier version of Skep"}
	case err != nil:
		return problems.Reports{Unknown: err.Error()}
	}
	return problems.Reports{Nodes: list.Nodes, More: list.More}
}

// forgetVolumes removes the labels that say that a node has these volumes.
func (e *Exchange) forgetVolumes(ctx context.Context, node string, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	s, err := e.Membership.Store(ctx)
	if err != nil {
		return err
	}
	snap := s.Snapshot()
	tx := store.Begin(snap)
	if old, ok := snap.Nodes.Get(node); ok {
		if next := homes.Unmark(old, gone); next != nil {
			tx.Update(next)
			_, err = s.Propose(ctx, tx)
		}
	}
	return err
}
