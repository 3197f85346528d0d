// Package forecast predicts what would happen if a node failed now, for 'skep status --if-lost'.
//
// It decides nothing itself. It marks the node as down in a fork of the store, runs the leader's plans there until
// they make no more changes (simulate.go), and describes the difference. The other nodes are assumed to do what they are told: a task
// that is assigned to one starts, if it can get its image. The swarm's state is never changed.
package forecast

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/addresses"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/holders"
	"skep/store/object"
	"skep/store/volumes"
)

// Foresee returns what the leader would do with the swarm's volumes when the node lost has just gone down in s, and by
// volume ID why a volume would not fail over. missing is [Facts.Missing].
type Foresee func(s *store.Snapshot, lost string, missing map[string][]string, now time.Time) (tx *store.Tx, held map[string]string)

// Facts are the swarm's state, and what only the leader's memory has.
type Facts struct {
	State *store.Snapshot
	Now   time.Time
	// Foresee stands in for the leader's loop of swarm volumes, which cannot run without nodes.
	Foresee Foresee
	// Images has the images of services, by the name in their specs. One that no node has is taken to be in a registry.
	Images map[string]Image
	// Unreached has the names of the managers that a node cannot connect to, by its ID.
	Unreached map[string][]string
	// Relayed has those that it can connect to, but that its tunnel reaches only through another manager.
	Relayed map[string][]string
	// Missing has the sources of bind mounts that a node has said it does not have, by its ID. A node that has not
	// answered has no entry.
	Missing map[string][]string
	// DNS has the addresses of the host names in [Sites], as far as they could be looked up.
	DNS map[string][]netip.Addr
}

// Image says where an image can be had.
type Image struct {
	Nodes      []string
	InRegistry bool
}

// Holders cuts the nodes that have an image down to those that matter. Two show that it outlives either, and one with
// little room need not fetch it.
func Holders(s *store.Snapshot, nodes []string) (some []string) {
	for _, node := range nodes {
		if len(some) < 2 || hasLowDisk(s, node) {
			some = append(some, node)
		}
	}
	return some
}

func hasLowDisk(s *store.Snapshot, node string) bool {
	n, ok := s.Nodes.Get(node)
	return ok && scheduler.LowDisk(n)
}

// loss is the work on the forecast for one node.
type loss struct {
	Facts
	node *object.Node
	// down are that node, and the workers that are cut off without it.
	down []*object.Node
	// after is the state once the swarm has done all that it does by itself.
	after *store.Snapshot
	// held says why volumes have not failed over, by their IDs.
	held map[string]string
	out  api.NodeLoss
}

// IfLost returns the forecast for a node.
func IfLost(ctx context.Context, f Facts, node *object.Node) (api.NodeLoss, error) {
	l := &loss{Facts: f, node: node, out: api.NodeLoss{
		NodeID: node.ID, Node: holders.Name(node), Outcome: api.Continues,
		Effects: []api.LossEffect{}, Unaffected: []string{}, Data: []api.LostData{},
	}}
	managers := l.quorum()
	l.down = append(l.hiddenWorkers(managers), node)
	if err := l.simulate(ctx); err != nil {
		return l.out, fmt.Errorf("simulate the loss of %s: %w", l.out.Node, err)
	}
	l.relays(managers)
	l.addresses()
	l.services(l.down)
	l.containers()
	l.sites()
	l.data()
	slices.SortStableFunc(l.out.Effects, func(a, b api.LossEffect) int {
		return cmp.Compare(severity(b.Outcome), severity(a.Outcome))
	})
	if len(l.out.Effects) > 0 {
		l.out.Outcome = l.out.Effects[0].Outcome
	}
	return l.out, nil
}

func severity(o api.Outcome) int {
	return slices.Index([]api.Outcome{api.Continues, api.Recovers, api.Waits}, o)
}

func (l *loss) add(kind, name string, outcome api.Outcome, reason string) {
	l.out.Effects = append(l.out.Effects, api.LossEffect{Type: kind, Name: name, Outcome: outcome, Reason: reason})
}

func (l *loss) name(node string) string { return volumes.NodeName(l.State, node) }

// quorum counts the votes, and returns the names of the managers that would still have one.
func (l *loss) quorum() (left []string) {
	all := 0
	for n := range l.State.Nodes.All() {
		if !inRaft(n) {
			continue
		}
		all++
		if n.ID != l.node.ID && n.ManagerStatus.Reachability == swarm.ReachabilityReachable && !isDown(l.State, n.ID) && !n.Away() {
			left = append(left, holders.Name(n))
		}
	}
	l.out.Quorum = !inRaft(l.node) || 2*len(left) > all
	switch {
	case !inRaft(l.node):
		return left
	case l.out.Quorum:
		l.add("swarm", "", api.Continues, fmt.Sprintf("%d of %d managers keep the quorum", len(left), all))
	case all == 1:
		l.add("swarm", "", api.Waits, "it has no other manager")
		l.lose(api.LostData{Type: "swarm state", Backup: l.stateBackup()})
	default:
		l.add("swarm", "", api.Waits, fmt.Sprintf("%d of %d managers are not a quorum: running tasks keep running, but nothing can be changed", len(left), all))
	}
	if c := l.State.Cluster(); c != nil && c.Spec.EncryptionConfig.AutoLockManagers {
		l.out.Notes = append(l.out.Notes, "autolock is on: a manager that comes back stays locked until you run 'skep swarm unlock'")
	}
	if len(left) == 0 && l.State.WireGuard() && l.State.Nodes.Len() > all+1 {
		l.out.Notes = append(l.out.Notes, "without "+l.out.Node+", no manager relays between workers behind NAT")
	}
	return left
}

func inRaft(n *object.Node) bool { return n.ManagerStatus != nil && n.ManagerStatus.Reachability != "" }

func isDown(s *store.Snapshot, node string) bool {
	n, ok := s.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

// hiddenWorkers describes the workers that might not reach the next leader, and returns them. Nobody knows who wins
// an election, so the forecast takes the worse case.
func (l *loss) hiddenWorkers(managers []string) (cutOff []*object.Node) {
	if elects := l.out.Quorum && inRaft(l.node) && l.node.ManagerStatus.Leader; !elects {
		return nil
	}
	for n := range l.State.Nodes.All() {
		missed := slices.DeleteFunc(slices.Clone(l.Unreached[n.ID]), func(name string) bool { return !slices.Contains(managers, name) })
		if len(missed) == 0 || inRaft(n) || isDown(l.State, n.ID) {
			continue
		}
		reason := "it cannot reach any other manager"
		if len(missed) < len(managers) {
			reason = "it is cut off if " + strings.Join(missed, " or ") + " becomes the leader"
		}
		l.add("worker", holders.Name(n), api.Waits, reason)
		cutOff = append(cutOff, n)
	}
	return cutOff
}

// relays describes the workers that keep their leader, but lose the only manager that carries their traffic.
func (l *loss) relays(managers []string) {
	if !inRaft(l.node) || len(managers) == 0 {
		return
	}
	for n := range l.State.Nodes.All() {
		indirect := slices.Concat(l.Relayed[n.ID], l.Unreached[n.ID])
		keepsARelay := slices.ContainsFunc(managers, func(name string) bool { return !slices.Contains(indirect, name) })
		staysUp := !l.goesDown(n.ID) && !isDown(l.State, n.ID)
		if staysUp && !keepsARelay {
			l.add("worker", holders.Name(n), api.Waits, "its tasks keep running, but no other manager can relay their traffic")
		}
	}
}

func (l *loss) goesDown(id string) bool {
	return slices.ContainsFunc(l.down, func(n *object.Node) bool { return n.ID == id })
}

func (l *loss) addresses() {
	for a := range l.State.Addresses.All() {
		if !l.goesDown(a.Holder) {
			continue
		}
		moved := addresses.Foresee(l.after, a, l.Now)
		switch status := holders.StatusOf(l.after, moved); {
		case !l.out.Quorum:
			l.add("address", a.ID, api.Waits, "it cannot move without a quorum")
		case status.Holder == "":
			l.add("address", a.ID, api.Waits, "no other node can hold this floating IP")
		case len(status.Problems) > 0:
			l.add("address", a.ID, api.Waits, "it moves to "+status.Holder+", but "+status.Problems[0])
		default:
			l.add("address", a.ID, api.Recovers, "it moves to "+status.Holder)
		}
	}
}

// containers describes those of the pool that are rescheduled. The managers have no record of other containers.
func (l *loss) containers() {
	for c := range l.State.PoolContainers.All() {
		switch {
		case !l.goesDown(c.Current.Node):
		case l.out.Quorum:
			l.add("container", c.Name, api.Recovers, "it is recreated without its files, if another node is suitable")
		default:
			l.add("container", c.Name, api.Waits, noQuorum)
		}
	}
}
