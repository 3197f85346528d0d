package volumes

import (
	"cmp"
	"slices"
	"time"

	"skep/store/object"
	rules "skep/store/volumes"
)

const (
	// absence is how long a node with a standby copy may be down before another one gets one.
	absence = 10 * time.Minute
	// copyAgain is the longest pause after the first round that failed. Each attempt may freeze the
	// tasks, so the pause doubles up to lastCopyAgain.
	copyAgain     = 30 * time.Second
	lastCopyAgain = 30 * time.Minute
)

// standby reports whether a copy is kept up to date. The others expire, or are set aside.
func standby(c *object.VolumeCopy) bool { return c.Until == 0 && !c.Ahead }

// chooseStandbys gives a volume as many standby copies as its options ask for. A copy on a node
// that no longer suits is kept up to date until another one is whole.
func (r *round) chooseStandbys(v *object.Volume) {
	if !r.healthy(v) || v.Move != nil {
		return
	}
	want := rules.OptionsOf(v).Copies - 1
	chosen := r.suitingStandbys(v)
	for len(chosen) < want {
		node := r.nextStandby(v, chosen)
		if node == "" {
			break
		}
		entry(v, node).Until = 0
		chosen = append(chosen, node)
	}
	chosen = chosen[:min(want, len(chosen))]
	complete := len(chosen) == want && !slices.ContainsFunc(chosen, func(node string) bool { return !wholeCopy(v, node) })
	for i := range v.Copies {
		c := &v.Copies[i]
		surplus := standby(c) && !slices.Contains(chosen, c.Node)
		// A surplus copy expires only when all chosen ones are whole, unless it has nothing yet. One that
		// has failed stays until then too, since its error keeps its node from being chosen again.
		neverBegun := c.Taken == 0 && c.Error == ""
		if surplus && (complete || neverBegun) {
			c.Until = r.now.Add(spare).UnixNano()
			c.Error = ""
		}
	}
}

// suitingStandbys returns the nodes of the standby copies that may stay, the whole ones first.
func (r *round) suitingStandbys(v *object.Volume) (nodes []string) {
	copies := slices.Clone(v.Copies)
	slices.SortStableFunc(copies, func(a, b object.VolumeCopy) int { return cmp.Compare(min(b.Taken, 1), min(a.Taken, 1)) })
	for _, c := range copies {
		n, ok := r.snap.Nodes.Get(c.Node)
		if ok && standby(&c) && r.suits(v, &c, n) {
			nodes = append(nodes, c.Node)
		}
	}
	return nodes
}

// suits reports whether a node can go on having a standby copy.
func (r *round) suits(v *object.Volume, c *object.VolumeCopy, n *object.Node) bool {
	if r.usage.Unfit(v, n) != "" || r.drained(n.ID) {
		return false
	}
	if longDown := r.gone(n.ID) && r.elapsed(n.StateSince, absence); longDown {
		return false
	}
	// A copy whose rounds fail stays, unless its node has no room for the data.
	return c.Error == "" || r.refuses([]*object.Volume{v}, n) == ""
}

// nextStandby prefers a node that has copies of the other volumes of the same tasks, because they
// can only be promoted together.
func (r *round) nextStandby(v *object.Volume, chosen []string) string {
	cs, _ := r.candidates(r.group(v), func(n *object.Node) string {
		c := rules.CopyOn(v, n.ID)
		holdsOtherData := c != nil && c.Ahead // it must be set aside before the node can take a copy
		if slices.Contains(chosen, n.ID) || holdsOtherData {
			return "it has a copy"
		}
		return r.refuses([]*object.Volume{v}, n)
	})
	// A copy on a node that has no place for the tasks now is still better than none.
	fit := slices.DeleteFunc(slices.Clone(cs), func(c candidate) bool { return r.unfit(r.group(v), c.node) != "" })
	return cmp.Or(best(fit), best(cs))
}

// entry returns the entry of a node's copy, which it adds if there is none.
func entry(v *object.Volume, node string) *object.VolumeCopy {
	if rules.CopyOn(v, node) == nil {
		v.Copies = append(v.Copies, object.VolumeCopy{Node: node})
	}
	return rules.CopyOn(v, node)
}

// roundDue reports whether a standby copy is to be brought up to date.
func (r *round) roundDue(v *object.Volume, c *object.VolumeCopy) bool {
	wait := rules.OptionsOf(v).Every
	if c.Error != "" {
		wait = min(wait, copyAgain)
	}
	return r.elapsed(c.Tried, wait)
}
