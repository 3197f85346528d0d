package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/store/labelspec"
	"skep/store/object"
)

const (
	// flaky is how many failures of a revision in recent make a node one to avoid.
	flaky  = 5
	recent = 5 * time.Minute
)

// candidate is a node that fits a group, with the values that rank it.
type candidate struct {
	*candidateNode
	failures, same, total int  // failures of the group; active tasks of the service; of all
	at                    int  // in the order of IDs
	cutOff                bool // see [mirror.cutOff]
}

// better reports whether a ranks before b: by whether other nodes reach it, then by recent failures if either has many,
// then by tasks of the service, then by room for images, then by all tasks. Replicas are spread before room counts: the image
// may well fit or be there, and if not, one rejection sends the task elsewhere.
func better(a, b *candidate) bool {
	if a.cutOff != b.cutOff {
		return b.cutOff
	}
	if a.failures != b.failures && max(a.failures, b.failures) >= flaky {
		return a.failures < b.failures
	}
	if a.same != b.same {
		return a.same < b.same
	}
	if a.lowDisk != b.lowDisk {
		return b.lowDisk
	}
	if a.total != b.total {
		return a.total < b.total
	}
	return a.at < b.at
}

// LowDisk reports whether a node says that it has little room for new images.
func LowDisk(n *object.Node) bool { return n.Description.Engine.Labels[labelspec.LowDisk] != "" }

// branch is a node of the tree of placement preferences: the swarm's nodes with the same
// values for the preferences above it. Tasks are spread evenly over the children of a
// branch, and in a leaf over its nodes by rank.
type branch struct {
	label    string
	tasks    int // active tasks of the service, on unfit nodes too
	children heap[*branch]
	nodes    heap[candidate]
}

func lessTasks(a, b **branch) bool {
	if (*a).tasks != (*b).tasks {
		return (*a).tasks < (*b).tasks
	}
	return (*a).label < (*b).label
}

// grow builds the tree of the fit nodes, and counts in why the reasons of the others.
func (m *mirror) grow(g group, d *demand, why *tally, now time.Time) *branch {
	root := &branch{}
	if len(d.descriptors) == 0 {
		root.nodes.items = make([]candidate, 0, len(m.order))
	}
	cutOff := m.cutOff()
	kids := map[*branch]map[string]*branch{}
	for at, n := range m.order {
		same := d.active[n]
		b := root
		b.tasks += same
		for _, descriptor := range d.descriptors {
			label, ok := object.Label(descriptor, n.node)
			if !ok {
				continue
			}
			next := kids[b][label]
			if next == nil {
				next = &branch{label: label}
				if kids[b] == nil {
					kids[b] = map[string]*branch{}
				}
				kids[b][label] = next
				b.children.items = append(b.children.items, next)
			}
			b = next
			b.tasks += same
		}
		if f := d.check(n); f != fit {
			why[f]++
			continue
		}
		b.nodes.items = append(b.nodes.items, candidate{n, n.avoidance(g, d, now), same, n.total, at, cutOff[n]})
	}
	root.ripen()
	return root
}

// ripen removes branches without nodes and orders the rest. It reports whether any node is
// left.
func (b *branch) ripen() bool {
	b.children.items = slices.DeleteFunc(b.children.items, func(c *branch) bool { return !c.ripen() })
	b.children.less, b.nodes.less = lessTasks, better
	b.children.init()
	b.nodes.init()
	return len(b.children.items)+len(b.nodes.items) > 0
}

// pick returns the node for one more task, or nil if there is none. take adds the task to
// the node, or returns why the node is no longer fit.
func (b *branch) pick(why *tally, take func(*candidateNode) filter) *candidateNode {
	for len(b.children.items) > 0 {
		c := b.children.items[0]
		if n := c.pick(why, take); n != nil {
			b.tasks++
			b.children.down(0)
			return n
		}
		b.children.pop()
	}
	for len(b.nodes.items) > 0 {
		c := &b.nodes.items[0]
		n := c.candidateNode
		if f := take(n); f != fit {
			why[f]++
			b.nodes.pop()
			continue
		}
		c.same++
		c.total++
		b.tasks++
		b.nodes.down(0)
		return n
	}
	return nil
}

// failed returns how many tasks of the group failed on the node recently.
func (n *candidateNode) failed(g group, now time.Time) int {
	if len(n.failures) == 0 {
		return 0
	}
	count := 0
	for _, at := range n.failures[g] {
		if now.Sub(at) < recent {
			count++
		}
	}
	return count
}

// bySlot returns tasks by slot, then by ID.
func bySlot(tasks map[*object.Task]struct{}) []*object.Task {
	all := slices.AppendSeq(make([]*object.Task, 0, len(tasks)), maps.Keys(tasks))
	slices.SortFunc(all, func(a, b *object.Task) int {
		if a.Slot != b.Slot {
			return cmp.Compare(a.Slot, b.Slot)
		}
		return cmp.Compare(a.ID, b.ID)
	})
	return all
}
