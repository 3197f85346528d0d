package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	rules "skep/store/volumes"
)

// A failover moves a group of volumes, those that a task mounts together, from their lost home node to a standby node
// that has copies of them. This file says whether a group could fail over, and to which node. The same reasons warn the
// user while the home is up, and block the failover once it is lost.
//
// There are three checks: whether the group may fail over at all (whyCannotFailOver), whether a standby could run its
// tasks (whyCannotTakeOver, whyTooFarBehind), and whether the lease that stops the old home's tasks is in force
// (whyLeaseNotReady; see leases.go). Each returns its reason as text for the user, or "" if there is no obstacle.

// minManagers is the size of the smallest swarm that keeps its quorum without any one node.
const minManagers = 3

// groupWithHomes returns the volumes of v's group that have a home, in the same order for each of them.
func (fp *failoverPlanner) groupWithHomes(v *object.Volume) []*object.Volume {
	group := slices.DeleteFunc(fp.group(v), func(m *object.Volume) bool { return m.Home == "" })
	slices.SortFunc(group, func(a, b *object.Volume) int { return cmp.Compare(a.ID, b.ID) })
	return group
}

// chooseSuccessor returns the standby that may take over a group, or why there is none. It prefers the standby of the
// present lease, because a change of standby ends the lease.
func (fp *failoverPlanner) chooseSuccessor(group []*object.Volume) (node, why string) {
	if why = fp.whyCannotFailOver(group); why != "" {
		return "", why
	}
	var nodes []string
	for _, v := range group {
		if v.Lease != nil {
			nodes = append(nodes, v.Lease.Standby)
		}
	}
	leased := len(nodes) // the standbys of present leases come first
	for _, c := range group[0].Copies {
		if c.Standby() {
			nodes = append(nodes, c.Node)
		}
	}
	for i, candidate := range nodes {
		reason := cmp.Or(fp.whyCannotTakeOver(group, candidate), fp.whyTooFarBehind(group, candidate))
		// A new leader has not asked for the images yet, and that is no reason to end a lease.
		if isNew := i >= leased; isNew {
			reason = cmp.Or(reason, fp.pendingImage(group, candidate), fp.pendingPath(group, candidate))
		}
		if reason == "" {
			return candidate, ""
		}
		why = cmp.Or(why, reason)
	}
	if why == "" && fp.mountsRuleOut(group) { // a deploy's constraints keep copies off the nodes where a path is missing
		others := fp.possibleHomes(group[0])
		// A node that has got the paths since is the closest to being a standby.
		other := others[0]
		if i := slices.IndexFunc(others, func(node string) bool { return fp.missingPath(group, node) == "" }); i >= 0 {
			other = others[i]
		}
		why = fp.name(other) + " is not eligible because " + fp.missingMount(group, other)
	}
	return "", cmp.Or(why, "no other node has a standby copy")
}

// whyCannotFailOver returns why a group cannot fail over to any node, or "".
func (fp *failoverPlanner) whyCannotFailOver(group []*object.Volume) string {
	home, member := fp.snap.Nodes.Get(group[0].Home)
	if !member {
		return "its home node has left the swarm"
	}
	if why := fp.whyNoQuorum(home.ID, ""); why != "" {
		return why
	}
	for _, v := range group {
		// A move may copy for hours while the tasks run, and is abandoned if their home is lost, so it is no obstacle until
		// it stops the tasks. A restore on another node continues without the home, and takes precedence over a failover.
		haltedByMove := v.Move != nil && rules.Halted(v)
		restoresElsewhere := v.Move != nil && v.Move.Restore != nil && v.Move.To != home.ID
		overtaken := haltedByMove || (restoresElsewhere && fp.cannotServe(group))
		disputed := v.Rival != "" || v.Doubt != ""
		isSettled := v.Origin == "" && v.Home == home.ID
		switch {
		case overtaken || !isSettled:
			return "volume " + v.Name + " is changing its home node"
		case fp.usage.Uncopied(v):
			return "volume " + v.Name + ", which the same tasks mount, has the option 'copies: 1'"
		case v.Removing || disputed:
			return "volume " + v.Name + " has a problem that a user must resolve first"
		}
	}
	return fp.localDataLeftBehind(group)
}

// whyNoQuorum returns why the managers would have no quorum after losing the node lost, or "". If assumedUp
// is a manager, its vote counts whatever its state.
func (fp *failoverPlanner) whyNoQuorum(lost, assumedUp string) string {
	var all, left int
	for n := range fp.snap.Nodes.All() {
		if n.ManagerStatus == nil {
			continue
		}
		all++
		// A manager that is stopped or locked is not down while its containers run, but it has no vote.
		silent := object.NodeReasonOf(n.Status) == object.NodeAway || n.ManagerStatus.Reachability == swarm.ReachabilityUnreachable
		votes := !fp.gone(n.ID) && !silent
		wouldVote := votes || n.ID == assumedUp
		if n.ID != lost && wouldVote {
			left++
		}
	}
	switch {
	case all < minManagers:
		return "the swarm has fewer than three managers"
	case 2*left <= all:
		return "too many managers are down to keep a quorum without " + fp.name(lost)
	}
	return ""
}

// whyCannotTakeOver returns why a node could not run the tasks of a group on its copies, or "".
func (fp *failoverPlanner) whyCannotTakeOver(group []*object.Volume, node string) string {
	n, member := fp.snap.Nodes.Get(node)
	name := fp.name(node)
	switch {
	case !member || !fp.up(node):
		return "its standby " + name + " is not up"
	case n.Spec.Availability != swarm.NodeAvailabilityActive:
		return "its standby " + name + " does not accept tasks"
	}
	for _, v := range group {
		c := rules.CopyOn(v, node)
		completeStandby := c != nil && c.Standby() && c.Taken != 0
		// A copy of an earlier epoch is from before the last failover, or move.
		if !completeStandby || c.Epoch != v.Epoch {
			return fmt.Sprintf("%s has no complete copy of volume %s yet", name, v.Name)
		}
	}
	if why := fp.whyCannotStart(group, node, fp.tasksAhead(group, node)); why != "" {
		return name + " is not eligible because " + why
	}
	// If losing the standby also cost the quorum, nothing would renew the home's lease, and its tasks would stop.
	if home := group[0].Home; fp.up(home) {
		return fp.whyNoQuorum(node, home)
	}
	return ""
}

// tasksAhead returns the tasks of other groups that would get a node's resources first: those that are on
// their way there, and those that would fail over from the same home.
func (fp *failoverPlanner) tasksAhead(group []*object.Volume, node string) []*object.Task {
	first := group[0]
	ahead := slices.DeleteFunc(slices.Clone(fp.drafts), func(v *object.Volume) bool {
		earlierOnHome := v.Home == first.Home && v.ID < first.ID
		sameStandby := v.Lease != nil && v.Lease.Standby == node
		alongside := earlierOnHome && sameStandby
		comesFirst := alongside || arrivesBefore(v, first, node)
		return slices.Contains(group, v) || !comesFirst
	})
	return fp.wantedTasks(ahead)
}

// mountsRuleOut reports whether a mount of a group's tasks keeps them from starting on any other node.
func (fp *failoverPlanner) mountsRuleOut(group []*object.Volume) bool {
	others := fp.possibleHomes(group[0])
	hasPaths := func(node string) bool { return fp.missingMount(group, node) == "" }
	return len(others) > 0 && (fp.localDataLeftBehind(group) != "" || !slices.ContainsFunc(others, hasPaths))
}

// whyTooFarBehind returns a reason if a node's copies are far older than max_loss allows, and otherwise "". No failover
// could use them, so a lease would only risk stopping the tasks.
func (fp *failoverPlanner) whyTooFarBehind(group []*object.Volume, node string) string {
	const margin = 5 * time.Minute // for a slow sync, and for a clock of the home that differs
	limit := fp.usage.Protection(group[0]).MaxLoss + margin
	for _, v := range group {
		c := rules.CopyOn(v, node)
		homeServes := fp.up(v.Home) && !fp.cannotServe(group)
		overLimit := c != nil && fp.now.Sub(time.Unix(0, c.Taken)) > limit
		if homeServes && overLimit {
			return tooOld(v, fp.name(node))
		}
	}
	return ""
}

func tooOld(v *object.Volume, node string) string {
	return fmt.Sprintf("the copy of volume %s on %s is older than max_loss allows", v.Name, node)
}

// whyLeaseNotReady returns why a group would not fail over now although its standby could run the tasks, or "".
func (fp *failoverPlanner) whyLeaseNotReady(group []*object.Volume) string {
	for _, v := range group {
		if v.Lease == nil || v.Lease.Standby != group[0].Lease.Standby {
			return "its failover lease is not active yet"
		}
		home := fp.name(v.Home)
		name := fp.name(v.Lease.Standby)
		state, answered := fp.leaseOn(v, v.Lease.Standby)
		refusal := fp.results[bgKey{setLease, v.Home, v.ID}].err
		outOfStep := takenOn(v, v.Lease.Standby) != takenOn(group[0], v.Lease.Standby)
		switch {
		case !v.Lease.Held && refusal != "":
			return home + " cannot hold a failover lease: " + refusal
		case !v.Lease.Held:
			return "its failover lease is not active yet"
		case v.Lease.Behind && fp.mustBeLossless(v):
			return fmt.Sprintf("%s was shut down or is in maintenance, or Skep was stopped there, and the copy of volume %s on %s is missing the last writes", home, v.Name, name)
		case v.Lease.Behind:
			return tooOld(v, name)
		case v.Error != "" && !fp.cannotServe(group):
			// The lease is kept, because the home's keeper process may be about to report a failed disk.
			return "volume " + v.Name + " has a problem that a user must resolve first"
		case fp.up(v.Home) && !fp.cannotServe(group) && outOfStep:
			// Once the home is lost, the standby's earlier states may still have a common point in time, and are tried.
			return fmt.Sprintf("the copies of the volumes %s and %s on %s are not yet from the same point in time", group[0].Name, v.Name, name)
		case answered && state.Hearing.Heard == 0:
			// The age of the copy is then unknown. Before it restarted, the standby may have renewed the lease for
			// hours while there was no leader to make copies.
			why := fmt.Sprintf("%s has not heard from %s since it started or became the standby", name, home)
			if fp.up(v.Home) && !fp.snap.WireGuard() { // otherwise no closed port is the cause
				why += ": the gossip UDP port must be open between them"
			}
			return why
		}
	}
	return ""
}

// takenOn returns the time of the snapshot that a node's copy of v shows, or 0 if it has no complete one.
func takenOn(v *object.Volume, node string) int64 {
	if c := rules.CopyOn(v, node); c != nil {
		return c.Taken
	}
	return 0
}
