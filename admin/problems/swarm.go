package problems

import (
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/tunnel"
)

// rootNotice is how long before its end a root certificate is reported. One that
// is valid for less than four times that is reported in its last quarter.
const rootNotice = 60 * 24 * time.Hour

// NoticeFrom returns from when the end of a certificate is reported.
func NoticeFrom(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-min(rootNotice, c.NotAfter.Sub(c.NotBefore)/4))
}

// startNode is the hint for a node that is absent.
const startNode = "systemctl start skep  # or switch the machine on, or unlock the node"

// removedText is in the error with which a manager of any version refuses a node that was removed.
const removedText = "was removed from swarm"

// removed reports whether this node was removed from its swarm.
func removed(f Facts) bool {
	return f.Info.LocalNodeState == swarm.LocalNodeStateError && strings.Contains(f.Info.Error, removedText)
}

func membership(f Facts) (all []Problem) {
	if removed(f) {
		return []Problem{New(NodeRemoved, "").
			WithHint("skep swarm leave  # keeps images and named volumes; then run 'skep swarm join' to join a swarm again")}
	}
	switch s := f.Info; s.LocalNodeState {
	case swarm.LocalNodeStateActive:
	case swarm.LocalNodeStateInactive, "":
		all = append(all, New(NoSwarm, "").WithHint("skep swarm init  # or run 'skep swarm join' to join an existing swarm"))
	case swarm.LocalNodeStateLocked:
		all = append(all, New(NodeLocked, "").WithHint("skep swarm unlock"))
	case swarm.LocalNodeStatePending, swarm.LocalNodeStateError:
		p := New(NotJoined, "", s.LocalNodeState)
		// A member is pending too while it reconnects, and must not be told to leave.
		if s.LocalNodeState == swarm.LocalNodeStatePending && s.NodeID == "" {
			p = p.WithDetails("it keeps trying to join: check the manager's address, and that firewalls allow TCP connections to it",
				"to try another address, first run: skep swarm leave --force")
		}
		all = append(all, p)
	}
	if f.Info.Error != "" && (!f.Stale || hasOwnFault(f)) {
		all = append(all, New(MembershipError, "", f.Info.Error))
	}
	return all
}

// hasOwnFault reports whether the node knows that its own disk, clock or certificate keeps it out of the swarm.
func hasOwnFault(f Facts) bool { return f.Info.LocalNodeState == swarm.LocalNodeStateError }

// leader reports that there is no leader, and names the other managers.
func leader(f Facts) []Problem {
	if !f.Stale {
		return nil
	}
	if hasOwnFault(f) {
		// The others probably have a leader. A forced recovery here would split the swarm, with an old state.
		return []Problem{New(NoLeader, "").WithHint("on another manager: skep status  # the swarm may be working without this node")}
	}
	var others []string
	for _, n := range f.Nodes {
		if n.ManagerStatus != nil && n.ID != f.Info.NodeID {
			others = append(others, NodeName(n))
		}
	}
	p := New(NoLeader, "")
	if f.Self.Alone > 0 {
		p = p.WithSince(f.Now.Add(-f.Self.Alone)).
			WithDetails(fmt.Sprintf("the states of nodes and tasks are unknown; the last known ones are at least %s old", f.Self.Alone.Round(time.Second)))
	}
	if len(others) > 0 {
		p = p.WithDetails("if the other managers have new addresses: skep swarm readdress --manager ADDRESS")
		p.Hint = fmt.Sprintf("on %s: %s", strings.Join(others, ", "), startNode)
		if advice := f.Self.RecoveryAdvice; advice != "" {
			p.Hint += "; " + advice
		}
	}
	return []Problem{p}
}

// quorum finds a swarm in which no more manager may fail.
func quorum(f Facts) []Problem {
	all, reachable := managers(f)
	if f.Stale || all < 3 || reachable == all || reachable > all/2+1 {
		return nil
	}
	return []Problem{New(QuorumAtRisk, "", reachable, all).
		WithHint("skep node ls --filter role=manager  # start those that are unreachable, or demote and remove them")}
}

// even finds an even number of managers, which is no safer than one manager less.
func even(f Facts) []Problem {
	all, _ := managers(f)
	if f.Stale || all == 0 || all%2 != 0 {
		return nil
	}
	return []Problem{New(EvenManagers, "", all, all-1).
		WithHint("skep node ls  # add a manager with 'skep node promote', or remove one with 'skep node demote'")}
}

func managers(f Facts) (all, reachable int) {
	for _, n := range f.Nodes {
		if n.ManagerStatus == nil {
			continue
		}
		all++
		if n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
			reachable++
		}
	}
	return all, reachable
}

func nodes(f Facts) (all []Problem) {
	if f.Stale {
		return nil
	}
	for _, n := range f.Nodes {
		down := n.Status.State != swarm.NodeStateReady
		if down {
			all = append(all, absent(f, n))
		}
		if m := n.ManagerStatus; m != nil && m.Reachability != swarm.ReachabilityReachable && !down {
			all = append(all, unreachableManager(n))
		}
	}
	return all
}

func unreachableManager(n swarm.Node) Problem {
	m := n.ManagerStatus
	p := New(NodeAbsent, NodeName(n), "manager", m.Reachability).OnNode(NodeName(n))
	if tunnel.Hidden(m.Addr, n.Status.Addr) {
		return p.WithDetails(fmt.Sprintf("it advertises %s, but is behind NAT at %s", m.Addr, n.Status.Addr),
			"to keep it as a manager, forward its ports, and run there: skep swarm readdress --advertise-addr "+n.Status.Addr).
			WithHint("skep node demote " + quoted(NodeName(n)))
	}
	return p.WithHint(fmt.Sprintf("on %s: skep status  # the other managers must reach it at %s", NodeName(n), m.Addr))
}

// absent describes a node that is not ready.
func absent(f Facts, n swarm.Node) Problem {
	p := New(NodeAbsent, NodeName(n), "node", n.Status.State).WithReason(n.Status.Message).WithSince(f.StateSince[n.ID]).
		OnNode(NodeName(n)).
		WithHint(AbsentHint(f, n))
	switch version := n.Description.Engine.EngineVersion; {
	case f.Self.Rehearsal: // the node is still running in the real swarm, and needs nothing
		return p.WithHint("")
	case object.NodeReasonOf(n.Status) == object.NodeAway && object.IsTooOld(version):
		p.Details = []string{fmt.Sprintf("it runs Skep %s, and must be upgraded to %s or later", version, object.OldestVersion)}
		p.Hint = fmt.Sprintf("on %s: skep version  # upgrade Skep there; until then it starts no task, also after a reboot", NodeName(n))
	case Unconfirmed(n):
		p.Details = []string{"the states of its tasks are unknown"}
	case n.Status.State == swarm.NodeStateDown && object.NodeReasonOf(n.Status) == object.NodeNotRestored:
		p.Details = []string{
			"do not start the old managers: a majority of them would run a second copy of every service",
			"if this node does come back, run 'skep swarm leave --force' on it, and join it again",
		}
		p.Hint = "skep node rm " + NodeArgument(f, n)
	case n.Status.State == swarm.NodeStateDown && object.NodeReasonOf(n.Status) != object.NodeLeft:
		p.Details = f.Self.RouterAdvice
	}
	if failure := n.Description.Engine.Labels[labelspec.FailedDisk]; failure != "" {
		p.Details = append(p.Details, "according to its last report, a disk has failed: "+failure, "repair or replace that disk before you start the node")
	}
	return p
}

// AbsentHint says what to do about a node that is not ready. Only one that is down may be removed:
// the tasks of any other may still run, and would be started a second time.
func AbsentHint(f Facts, n swarm.Node) string {
	start := fmt.Sprintf("on %s: %s", NodeName(n), startNode)
	if n.Status.State != swarm.NodeStateDown {
		return start
	}
	// Without --force, the command names the volumes and images that would be lost with the node.
	remove := "skep node rm " + NodeArgument(f, n)
	if n.ManagerStatus != nil {
		remove = fmt.Sprintf("skep node demote %s && %s", NodeArgument(f, n), remove)
	}
	if object.NodeReasonOf(n.Status) == object.NodeLeft {
		return remove + "  # it gets a new ID if it joins again"
	}
	if _, inMaintenance := n.Spec.Labels[labelspec.Maintenance]; inMaintenance { // it is expected back, and tasks wait for its data
		return fmt.Sprintf("%s; it is in maintenance, and if it will not return, on a manager: skep node update --label-rm %s %s", start, labelspec.Maintenance, NodeArgument(f, n))
	}
	return start + "; if it is gone permanently, on a manager: " + remove
}

// Unconfirmed reports whether nobody knows what a node runs. The tasks of a node that is down count
// as ended, and a keeper vouches for those of a node whose process is away.
func Unconfirmed(n swarm.Node) bool {
	return n.Status.State == swarm.NodeStateUnknown || n.Status.State == swarm.NodeStateDisconnected && object.NodeReasonOf(n.Status) != object.NodeAway
}

func withReason(what, reason string) string {
	if reason == "" {
		return what
	}
	return what + ": " + reason
}
