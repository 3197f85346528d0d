package status

import (
	"context"
	"log/slog"
	"time"

	"skep/admin/problems"
	"skep/appliance/membership"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/homes"
	"skep/store/pace"
)

// "skep status" on any manager shows the problems of all nodes. Each node therefore sends a report of its own
// problems to the leader, which keeps the reports in memory, on a board, and the other managers fetch them from
// there. All managers must show the same start time for a problem, so the leader also assigns those for the problems
// of the swarm.

const (
	// reportsTimeout limits how long a manager waits for the leader's list of reports.
	reportsTimeout = 3 * time.Second
	// dateInterval is how often the leader checks for new problems of the swarm, to record their start times.
	dateInterval = 10 * time.Second
)

// Exchange carries reports to the leader, and has those of all nodes while this node leads.
type Exchange struct {
	Membership *membership.Membership
	// Facts returns the input for the checks of the swarm, from this manager's copy of the state.
	Facts func(context.Context) problems.Facts
	// UsersStamp returns [Receipt.Users] for a node.
	UsersStamp func(s *store.Snapshot, node string) string
	Logger     *slog.Logger
	// Memory has the start times of this node's problems and of the swarm's.
	Memory problems.Memory

	board Board
}

// Routes returns the leader's routes.
func (e *Exchange) Routes() []control.Route {
	return []control.Route{
		{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /report/kinds", Handler: control.Handle(e.takeReport)},
		{For: []control.Class{control.Manager}, Pattern: "POST /reports/kinds", Handler: control.Handle(e.listReports)},
	}
}

// Send sends this node's report to the leader.
func (e *Exchange) Send(ctx context.Context, r *Report) (*Receipt, error) {
	ifLeader := func() (*Receipt, error) { return e.takeReport(ctx, pki.Node{ID: e.Membership.NodeID()}, r) }
	return membership.CallLeader(ctx, e.Membership, "/report/kinds", r, ifLeader)
}

// takeReport stores a node's report while this node leads.
func (e *Exchange) takeReport(ctx context.Context, from pki.Node, r *Report) (*Receipt, error) {
	s, err := e.leaderState()
	if err != nil {
		return nil, err
	}
	if err := e.forgetVolumes(ctx, from.ID, r.Gone); err != nil {
		// The receipt still lists those volumes, so the node reports them as gone again.
		e.Logger.DebugContext(ctx, "could not clear the node labels of removed volumes", "node", from.ID, "err", err)
	}
	receipt := e.board.Put(s, from.ID, r, time.Now())
	receipt.Users = e.UsersStamp(s, from.ID)
	return receipt, nil
}

// listReports returns the nodes' reports and the start times of the swarm's problems while this node leads.
func (e *Exchange) listReports(ctx context.Context, _ pki.Node, _ *struct{}) (*ReportList, error) {
	s, err := e.leaderState()
	if err != nil {
		return nil, err
	}
	list := e.board.List(s, time.Now())
	// Run the swarm's checks only for their side effect, which gives each new problem a start time in Memory.
	// Otherwise the caller could find a problem that has none, and choose its own.
	f := e.Facts(ctx)
	f.Reports = problems.Reports{Nodes: list.Nodes, More: list.More}
	problems.Shared(f)
	list.Starts = e.Memory.Shared()
	return list, nil
}

// Watch runs on every manager, so that a problem has its start time before a user asks. The leader assigns the times,
// and the others fetch them.
func (e *Exchange) Watch(ctx context.Context, _ store.Proposer) error {
	for pace.Pause(ctx, dateInterval) == nil {
		if _, err := e.listReports(ctx, pki.Node{}, nil); err != nil { // another manager leads
			e.All(ctx) // adopts the leader's start times
		}
	}
	return ctx.Err()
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
	ifLeader := func() (*ReportList, error) {
		s, err := e.leaderState()
		if err != nil {
			return nil, err
		}
		return e.board.List(s, time.Now()), nil
	}
	list, err := membership.CallLeader(ctx, e.Membership, "/reports/kinds", &struct{}{}, ifLeader)
	if err != nil {
		return problems.Reports{Unknown: err.Error()}
	}
	if e.Membership.Leading() != nil { // another manager leads
		e.Memory.Adopt(list.Starts)
	}
	return problems.Reports{Nodes: list.Nodes, More: list.More}
}

// forgetVolumes removes the node's labels that record that it has the given local volumes, which it has reported as
// gone.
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
