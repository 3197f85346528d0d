package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skep/store/object"
	rules "skep/store/volumes"
)

// A volume's standbys are nodes that keep a regularly synced copy, so that the volume survives the loss of its home
// node. This file chooses those nodes, and replaces them when they become unsuitable. refresh.go runs the syncs, and
// defaultcopy.go has the limits of a copy that no option asks for.
//
// Volumes that tasks mount together are a group, and get the same standbys. The choice is stored in each volume's list
// Copies: an entry without an expiry time (Until) is a standby, and one with it is a spare copy that is deleted later.
// Ahead marks a copy with writes that the volume has continued without. It must not be overwritten.

const (
	// standbyDownLimit is how long a standby may be down before another node gets a copy.
	standbyDownLimit = 10 * time.Minute
	// syncRetry is the longest delay after the first failed sync. Each attempt may freeze the tasks, so the delay doubles
	// up to maxSyncRetry.
	syncRetry    = 30 * time.Second
	maxSyncRetry = 30 * time.Minute
	// realignDelay is the delay before a sync if the copies of a group are from different points in time.
	realignDelay = 2 * time.Second
)

// copier is the part of a pass that decides where standby copies are, and when they are refreshed.
type copier struct {
	*evidence
	*clock
}

// peers returns the volumes of v's group that can be copied from its home now, in the same order for each of them.
// Volumes that opt out with copies: 1 are peers only of each other.
func (cp *copier) peers(v *object.Volume) []*object.Volume {
	peers := slices.DeleteFunc(cp.group(v), func(m *object.Volume) bool {
		copiedAlike := m.Home == v.Home && cp.usage.Uncopied(m) == cp.usage.Uncopied(v)
		return !copiedAlike || !cp.healthy(m) || !cp.polled(m)
	})
	slices.SortFunc(peers, func(a, b *object.Volume) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}

// chooseStandbys gives the volumes of a group as many standby copies as any of them asks for, on the same nodes. A copy
// on a node that is no longer suitable is kept up to date until the new copies are complete.
func (cp *copier) chooseStandbys(v *object.Volume) {
	group := slices.DeleteFunc(cp.peers(v), func(m *object.Volume) bool { return m.Move != nil })
	if len(group) == 0 || group[0] != v {
		return // the first decides for all
	}
	for _, m := range group {
		cp.noteOccupied(m)
	}
	want := cp.usage.Protection(v).Standbys()
	if cp.usage.Protection(v).DefaultCopy {
		cp.dropCrowdingCopies(group)
	}
	chosen := cp.withSubstitutes(group, cp.suitableStandbys(group), want)
	for len(chosen) < want {
		node := cp.nextStandby(group, chosen)
		if node == "" {
			break
		}
		chosen = append(chosen, node)
	}
	chosen = chosen[:min(want, len(chosen))]
	complete := len(chosen) == want
	for _, m := range group {
		for _, node := range chosen {
			c := ensureCopy(m, node)
			if !c.Ahead {
				c.Until = 0 // a copy without an expiry time is a standby
			}
			complete = complete && hasCompleteCopy(m, node)
		}
	}
	for _, m := range group {
		cp.expireSurplus(m, chosen, complete)
	}
}

// noteOccupied sets an error on each standby copy whose node is a former home where a container still uses the old
// data. That data cannot be set aside, so no sync is attempted there, and nothing else would report the problem.
func (cp *copier) noteOccupied(v *object.Volume) {
	for i, c := range v.Copies {
		d := cp.dirOn(v, c.Node)
		occupied := d != nil && d.Visitor != ""
		if c.Standby() && occupied {
			v.Copies[i].Error = fmt.Sprintf("container %.12s there still uses the volume's former data: stop it", d.Visitor)
		}
	}
}

// expireSurplus turns the standby copies of v that are not on the chosen nodes into spare copies, which are deleted
// later. complete says whether the chosen nodes have complete copies of the whole group.
func (cp *copier) expireSurplus(v *object.Volume, chosen []string, complete bool) {
	for i := range v.Copies {
		c := &v.Copies[i]
		surplus := c.Standby() && !slices.Contains(chosen, c.Node)
		// A surplus copy expires only when all chosen ones are complete, unless it has nothing yet. One that has failed
		// stays until then too, since its error keeps its node from being chosen again.
		neverBegun := c.Taken == 0 && c.Error == ""
		dispensable := complete || neverBegun
		if surplus && dispensable {
			c.Until = cp.now.Add(spareCopyLife).UnixNano()
			c.Error = ""
		}
	}
}

// standbyNodes returns the nodes that have a standby copy of any volume of a group.
func standbyNodes(group []*object.Volume) (nodes []string) {
	for _, v := range group {
		for _, c := range v.Copies {
			if c.Standby() && !slices.Contains(nodes, c.Node) {
				nodes = append(nodes, c.Node)
			}
		}
	}
	return nodes
}

// suitableStandbys returns the nodes whose standby copies may stay. Those with the least data still to copy come first.
func (cp *copier) suitableStandbys(group []*object.Volume) []string {
	nodes := slices.DeleteFunc(standbyNodes(group), func(node string) bool {
		n, ok := cp.snap.Nodes.Get(node)
		return !ok || slices.ContainsFunc(group, func(v *object.Volume) bool { return !cp.isSuitableStandby(v, n) })
	})
	lacks := func(node string) (bytes int64) {
		for _, v := range group {
			if !hasCompleteCopy(v, node) {
				bytes += max(v.Size, 1)
			}
		}
		return bytes
	}
	slices.SortStableFunc(nodes, func(a, b string) int { return cmp.Compare(lacks(a), lacks(b)) })
	return nodes
}

// isSuitableStandby reports whether a node can remain a standby of v.
func (cp *copier) isSuitableStandby(v *object.Volume, n *object.Node) bool {
	if cp.usage.Unfit(v, n) != "" || cp.drained(n.ID) {
		return false
	}
	if longDown := cp.gone(n.ID) && cp.elapsed(n.StateSince, standbyDownLimit); longDown {
		return false
	}
	// Failing syncs alone do not disqualify a node. They do if it has too little disk space, or a container there uses
	// the volume's former data.
	c := rules.CopyOn(v, n.ID)
	failing := c != nil && c.Error != ""
	return !failing || cp.whyCannotStore([]*object.Volume{v}, n) == ""
}

// nextStandby returns another node for the copies of a group, or "". If none can take all volumes, those that ask for
// copies themselves still get theirs.
func (cp *copier) nextStandby(group []*object.Volume, chosen []string) string {
	asking := slices.DeleteFunc(slices.Clone(group), func(v *object.Volume) bool { return rules.OptionsOf(v).Copies < 2 })
	for _, needed := range [][]*object.Volume{group, asking} {
		cs := cp.standbyCandidates(group, needed, chosen)
		// A copy on a node that cannot run the tasks now is still better than none.
		fit := slices.DeleteFunc(slices.Clone(cs), func(c candidate) bool { return cp.isUseless(group, c.node) })
		if node := cmp.Or(best(fit), best(cs)); node != "" {
			return node
		}
	}
	return ""
}

// standbyCandidates returns the nodes, other than the chosen ones, that can take copies of the needed volumes of a group.
func (e *evidence) standbyCandidates(group, needed []*object.Volume, chosen []string) []candidate {
	cs, _ := e.candidates(group, func(n *object.Node) string {
		// Such a copy must be set aside before the node can take another.
		holdsOtherData := slices.ContainsFunc(needed, func(v *object.Volume) bool {
			c := rules.CopyOn(v, n.ID)
			return c != nil && c.Ahead
		})
		lacksCopy := len(needed) > 0 && !slices.Contains(chosen, n.ID)
		if !lacksCopy || holdsOtherData {
			return "it has a copy"
		}
		if e.usage.Protection(group[0]).DefaultCopy && !e.fitsDefaultCopy(group, n.ID) {
			return "a copy would leave less than half of a disk free"
		}
		return e.whyCannotStore(needed, n)
	})
	return cs
}

// isUseless reports whether the tasks of a group could not start on a node's copies.
func (e *evidence) isUseless(group []*object.Volume, node string) bool {
	return e.whyCannotStart(group, node, e.competingTasks(group, node)) != ""
}

// substitutes returns the nodes that could replace one of a group's standbys if they can get the images.
func (e *evidence) substitutes(group []*object.Volume, standbys []string) (nodes []string) {
	for _, c := range e.standbyCandidates(group, group, standbys) {
		if e.missingPath(group, c.node) == "" && e.whySchedulerRefuses(group, c.node, e.competingTasks(group, c.node)) == "" {
			nodes = append(nodes, c.node)
		}
	}
	return nodes
}

// withSubstitutes returns the standbys in order of preference: first those on which the tasks could start, then
// substitutes for the others, and then those others. A substitute must have confirmed that it has the images and paths.
// Otherwise the copy would move from node to node while a registry is down.
func (cp *copier) withSubstitutes(group []*object.Volume, standbys []string, want int) []string {
	var useful, useless []string
	for _, node := range standbys {
		if cp.isUseless(group, node) {
			useless = append(useless, node)
		} else {
			useful = append(useful, node)
		}
	}
	if len(useless) == 0 {
		return standbys
	}
	for _, node := range cp.substitutes(group, standbys) {
		isProven := cmp.Or(cp.pendingImage(group, node), cp.missingImage(group, node), cp.pendingPath(group, node)) == ""
		if isProven && len(useful) < want {
			useful = append(useful, node)
		}
	}
	return append(useful, useless...)
}

// ensureCopy returns the record's entry for a node's copy, and adds one if there is none.
func ensureCopy(v *object.Volume, node string) *object.VolumeCopy {
	if rules.CopyOn(v, node) == nil {
		v.Copies = append(v.Copies, object.VolumeCopy{Node: node})
	}
	return rules.CopyOn(v, node)
}

// syncDue reports whether a standby copy should be synced now.
func (cp *copier) syncDue(v *object.Volume, c *object.VolumeCopy) bool {
	protection := cp.usage.Protection(v)
	wait := protection.Every
	if c.Error != "" {
		wait = min(wait, syncRetry)
	} else if c.Epoch != v.Epoch && v.NoFailover != "" {
		return true // only a copy of the present epoch can take over
	} else if protection.DefaultCopy {
		// The first sync follows the first write, so it may show a database that is still being set up. The delay grows with
		// the age of the data. A volume of the group that has none leaves the timing to the others.
		wait = min(wait, max(syncRetry, time.Unix(0, c.Tried).Sub(time.Unix(0, v.Defaults.DataSince))))
	} else if c.Files == 0 {
		// The copy may be empty only because the first sync, or a move, came before the task's first write, so it is synced
		// sooner. (A copy that a move has left is not measured, and also shows no files.) The delay grows with the volume's
		// age, since a volume may stay empty.
		wait = min(wait, max(syncRetry, time.Unix(0, c.Tried).Sub(v.CreatedAt)))
	}
	return cp.elapsed(c.Tried, wait)
}
