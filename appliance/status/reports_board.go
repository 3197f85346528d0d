package status

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/homes"
	"skep/store/migration"
	"skep/store/object"
)

const (
	// minInterval is the time between two equal reports of a node. Each costs the leader a
	// handshake, so large swarms get perNode for each of their nodes.
	minInterval = 20 * time.Second
	perNode     = 100 * time.Millisecond
	// missed is how many intervals a ready node may be silent.
	missed = 2
	// maxListed limits the nodes in a [ReportList], so that it fits into one reply.
	maxListed = 60
)

// Report is what a node sends.
type Report struct {
	Problems []problems.Problem
	// Gone are those of the last receipt's volumes that the node does not have.
	Gone []string
}

// Receipt is the leader's answer to a report.
type Receipt struct {
	// Next is when to report again if nothing changes.
	Next time.Duration
	// Volumes are those that the node is believed to have from removed services.
	Volumes []string
	// Revoked is the swarm's list of revoked users.
	Revoked map[string]int64 `cbor:",omitempty"`
	// Users changes with what the node is told about the users.
	Users string `cbor:",omitempty"`
	// Acknowledged are the acknowledgements of the node's problems, in the form of the base level: a worker of 1.2.0
	// may stay at any level.
	Acknowledged []object.Acknowledgement `cbor:"Accepted,omitempty"`
}

// ReportList has the nodes that have problems or do not report.
type ReportList struct {
	Nodes []problems.Report
	// More counts those that did not fit.
	More int
	// Starts are those of the swarm's problems; see [problems.Memory].
	Starts map[string]int64 `cbor:",omitempty"`
}

// Board keeps the last report of each node. The zero value is empty.
type Board struct {
	mu      sync.Mutex
	reports map[string]received // by node ID
}

type received struct {
	problems []problems.Problem
	at       time.Time
}

func interval(s *store.Snapshot) time.Duration {
	return max(minInterval, time.Duration(s.Nodes.Len())*perNode)
}

// Put stores a node's report.
func (b *Board) Put(s *store.Snapshot, node string, r *Report, now time.Time) *Receipt {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reports == nil {
		b.reports = map[string]received{}
	}
	b.reports[node] = received{problems.Shorten(r.Problems), now}
	if len(b.reports) > s.Nodes.Len() {
		maps.DeleteFunc(b.reports, func(id string, _ received) bool { return s.Get(object.KindNode, id) == nil })
	}
	receipt := &Receipt{Next: interval(s)}
	if c := s.Cluster(); c != nil {
		receipt.Revoked = c.Revoked
	}
	if n, ok := s.Nodes.Get(node); ok {
		receipt.Volumes = homes.Marked(n)
		receipt.Acknowledged = migration.LowerWordings(acknowledgementsOf(s, n))
	}
	return receipt
}

func acknowledgementsOf(s *store.Snapshot, n *object.Node) []object.Acknowledgement {
	c := s.Cluster()
	if c == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Acknowledged), func(a object.Acknowledgement) bool { return a.Node == "" || a.Node != n.Description.Hostname })
}

// List returns the nodes of s that have something to show.
func (b *Board) List(s *store.Snapshot, now time.Time) *ReportList {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := new(ReportList)
	for n := range s.Nodes.All() {
		switch r := judge(n, b.reports[n.ID], missed*interval(s), now); {
		case len(r.Problems) == 0 && !r.Silent:
		case len(list.Nodes) < maxListed:
			list.Nodes = append(list.Nodes, r)
		default:
			list.More++
		}
	}
	return list
}

// judge decides what the last report of a node, which may be zero, still says. A node that is not
// ready is a problem by itself, and its report is shown with its age.
func judge(n *object.Node, last received, patience time.Duration, now time.Time) problems.Report {
	r := problems.Report{NodeID: n.ID, Problems: last.problems}
	if !last.at.IsZero() {
		r.Age = now.Sub(last.at)
	}
	switch {
	case n.Status.State != swarm.NodeStateReady:
		r.Outdated = true
	case last.at.IsZero() || r.Age > patience:
		r.Outdated = true
		r.Silent = now.Sub(time.Unix(0, n.StateSince)).Abs() > minInterval
	}
	return r
}
