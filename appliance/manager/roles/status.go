package roles

import (
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/replica"
)

// Statuses returns the nodes whose manager status changes, with the new status.
func Statuses(v View) []*object.Node {
	members := map[string]replica.Server{}
	for _, s := range v.Servers {
		if v.leaving(s) != anew {
			members[s.NodeID] = s
		}
	}
	var out []*object.Node
	for n := range v.Snapshot.Managers() {
		next := n.Clone().(*object.Node)
		if s, ok := members[n.ID]; ok {
			v.describe(next, s)
		} else {
			v.outside(next)
		}
		if !reflect.DeepEqual(n, next) {
			out = append(out, next)
		}
	}
	return out
}

// discounted returns the nodes whose status must be written before a step takes a vote. If a
// leaving or silent voter, or the spare that is to replace it, were still shown as reachable, the
// even number of voters that remain would seem to survive one failure more than they do.
func discounted(v View, s Step) []*object.Node {
	if s.Do != Demote {
		return nil
	}
	if slices.ContainsFunc(v.Servers, func(o replica.Server) bool { return o.Voter && v.away(o) }) {
		return Statuses(v)
	}
	if v.even() {
		return nil
	}
	var nodes []*object.Node
	for _, o := range v.sorted() {
		n, ok := v.Snapshot.Nodes.Get(o.NodeID)
		if !ok || !Counts(n) || v.leaving(o) == anew {
			continue
		}
		switch n = n.Clone().(*object.Node); {
		case o.ID == s.ID && n.Spec.Role != swarm.NodeRoleManager:
			n.ManagerStatus.Reachability = swarm.ReachabilityUnknown
		case !o.Voter && !v.follows(o) && n.ManagerStatus.Reachability == swarm.ReachabilityReachable:
			n.ManagerStatus.Reachability = swarm.ReachabilityUnreachable // a spare that has just died
		default:
			continue
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// describe sets the manager status of a replica. It is reachable only if it votes or is the
// spare. A replica that does not count yet is unknown, or stays unreachable.
func (v View) describe(n *object.Node, s replica.Server) {
	if n.ManagerStatus == nil {
		n.ManagerStatus = &swarm.ManagerStatus{}
	}
	n.ManagerStatus.Leader = n.ID == v.Self
	switch counts := Counts(n); {
	case v.away(s) && (s.Voter || counts):
		n.ManagerStatus.Reachability = swarm.ReachabilityUnreachable
	case s.Voter, v.spare() == s.ID:
		n.ManagerStatus.Reachability = swarm.ReachabilityReachable
	case n.ManagerStatus.Reachability != swarm.ReachabilityUnreachable:
		n.ManagerStatus.Reachability = swarm.ReachabilityUnknown
	}
}

// outside sets the manager status of a node that is not a replica. A future manager keeps its
// address. A demoted node loses the status; once it has a session with its new certificate, the
// older ones become invalid.
func (v View) outside(n *object.Node) {
	if n.Spec.Role == swarm.NodeRoleManager {
		if n.ManagerStatus != nil {
			n.ManagerStatus.Leader, n.ManagerStatus.Reachability = false, ""
		}
		return
	}
	n.ManagerStatus = nil
	if g, ok := v.Generation(n.ID); ok && n.RaftID != "" && n.CertRole == swarm.NodeRoleWorker && g >= n.Generation {
		n.RaftID, n.MinGeneration = "", max(n.MinGeneration, n.Generation)
	}
}

// awaitsSession reports whether a demoted node is up, and has yet to open a session with its new certificate. That may
// change nothing in the store, so the loop has to look again.
func (v View) awaitsSession() bool {
	for n := range v.Snapshot.Managers() {
		if n.Spec.Role != swarm.NodeRoleManager && n.Status.State == swarm.NodeStateReady {
			return true
		}
	}
	return false
}
