package appliance

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/problems"
	"skep/appliance/membership"
	"skep/appliance/reports"
	"skep/pki"
	"skep/store"
)

// reportsTimeout limits how long a manager waits for the leader's list of reports.
const reportsTimeout = 3 * time.Second

// newReporter returns the part that sends this node's problems to the leader.
func (n *node) newReporter() *reports.Reporter {
	return &reports.Reporter{
		Session: func() reports.Session {
			s := n.membership.Stats()
			if s == nil {
				return reports.Session{}
			}
			return reports.Session{Member: true, Connected: s.Connected, Count: s.Sessions}
		},
		Find: func(ctx context.Context) []problems.Problem {
			return problems.Own(problems.Facts{
				Now: time.Now(), Info: n.membership.Info(ctx), Network: new(n.network.plane.Health(ctx)), Machine: n.machine(),
			})
		},
		Send: func(ctx context.Context, r *reports.Report) (*reports.Receipt, error) {
			receipt, err := membership.CallLeader(ctx, n.membership, "/report", r, func() (*reports.Receipt, error) {
				return n.takeReport(ctx, pki.Node{ID: n.membership.NodeID()}, r)
			})
			if err == nil {
				_ = n.revoked.Add(receipt.Revoked) // they hold, and are saved with the next receipt
			}
			return receipt, err
		},
		HasVolume: func(ctx context.Context, name string) bool {
			_, err := n.volumes.Inspect(ctx, name)
			return !errdefs.IsNotFound(err)
		},
		Logger: n.logger.With("part", "reports"),
	}
}

// takeReport stores a node's report while this node leads.
func (n *node) takeReport(ctx context.Context, from pki.Node, r *reports.Report) (*reports.Receipt, error) {
	s, err := n.leaderState()
	if err != nil {
		return nil, err
	}
	if err := n.forgetVolumes(ctx, from.ID, r.Gone); err != nil {
		// The receipt names them again.
		n.logger.DebugContext(ctx, "could not remove the marks of removed volumes", "node", from.ID, "err", err)
	}
	return n.board.Put(s, from.ID, r, time.Now()), nil
}

// listReports returns the nodes' reports while this node leads.
func (n *node) listReports(context.Context, pki.Node, *struct{}) (*reports.List, error) {
	s, err := n.leaderState()
	if err != nil {
		return nil, err
	}
	return n.board.List(s, time.Now()), nil
}

// leaderState returns the swarm's state if this node leads, else an error that names the leader.
func (n *node) leaderState() (*store.Snapshot, error) {
	if err := n.membership.Leading(); err != nil {
		return nil, err
	}
	return n.membership.Replica()
}

// otherNodes returns the reports of the swarm's nodes on any manager.
func (n *node) otherNodes(ctx context.Context) problems.Reports {
	if s := n.membership.Stats(); s == nil || s.Raft == nil || !s.Raft.HasLeader {
		return problems.Reports{Unknown: "this manager knows of no leader"}
	}
	ctx, cancel := context.WithTimeout(ctx, reportsTimeout)
	defer cancel()
	list, err := membership.CallLeader(ctx, n.membership, "/reports", &struct{}{}, func() (*reports.List, error) {
		return n.listReports(ctx, pki.Node{}, nil)
	})
	switch {
	case errdefs.IsNotFound(err):
		return problems.Reports{Unknown: "the leader runs an earlier version of Skep"}
	case err != nil:
		return problems.Reports{Unknown: err.Error()}
	}
	return problems.Reports{Nodes: list.Nodes, More: list.More}
}

// alone returns how long the node has reached no leader, once that is a problem; else 0.
func (n *node) alone() time.Duration {
	if alone := n.reporter.Alone(); alone >= reports.AloneAfter {
		return alone
	}
	return 0
}

// healthy is the answer of /skep/health. A worker that reaches no manager takes no tasks.
func (n *node) healthy() error {
	if s, alone := n.membership.Stats(), n.alone(); alone > 0 && s != nil && s.Raft == nil {
		return fmt.Errorf("this node has reached no manager for %s", alone.Round(time.Second))
	}
	return n.ready()
}
