package homes

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// The tasks of a removed service go, and its volumes stay. So the removal turns each trace into a
// mark: a label of the node, "skep.home.SERVICE.SLOT", with the names of the volumes. A later
// service follows the marks where it has no trace of its own.

const (
	// earlier begins the value of a mark for volumes that the slot had left behind.
	earlier = "earlier:"
	// comma stands for a comma in a path.
	comma = "%2C"
	// maxLabels is the number of labels from which a node gets no more marks.
	maxLabels = 256
)

func markKey(service string, slot int) string {
	return object.HomeLabelPrefix + service + "." + strconv.Itoa(slot)
}

// marked returns the volumes in the value of a mark.
func marked(value string) (volumes []string) {
	for v := range strings.SplitSeq(strings.TrimPrefix(value, earlier), ",") {
		volumes = append(volumes, strings.ReplaceAll(v, comma, ","))
	}
	return volumes
}

// Marked returns the volumes that the marks of a node name.
func Marked(n *object.Node) (volumes []string) {
	for key, value := range n.Spec.Labels {
		if strings.HasPrefix(key, object.HomeLabelPrefix) {
			volumes = append(volumes, marked(value)...)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}

// Unmark returns the node without the marks of which all volumes are gone, or nil if it has none.
func Unmark(n *object.Node, gone []string) *object.Node {
	next := n.Clone().(*object.Node)
	maps.DeleteFunc(next.Spec.Labels, func(key, value string) bool {
		return strings.HasPrefix(key, object.HomeLabelPrefix) && !slices.ContainsFunc(marked(value), func(v string) bool { return !slices.Contains(gone, v) })
	})
	if len(next.Spec.Labels) == len(n.Spec.Labels) {
		return nil
	}
	return next
}

// marks returns the traces that removed services have left for a slot of svc, the latest first.
// The task of such a trace is made up, and its ID is the key of the mark. With anyName, a
// service of another name counts, too.
func marks(s *store.Snapshot, svc *object.Service, slot int, volumes []string, anyName bool) []Trace {
	var latest, rest []Trace
	own, suffix := markKey(svc.Spec.Name, slot), "."+strconv.Itoa(slot)
	for n := range s.Nodes.All() {
		for key, value := range n.Spec.Labels {
			if key != own && (!anyName || !strings.HasPrefix(key, object.HomeLabelPrefix) || !strings.HasSuffix(key, suffix)) {
				continue
			}
			for _, v := range volumes {
				tr := Trace{&object.Task{ID: key, ServiceID: svc.ID, Slot: slot, NodeID: n.ID, DesiredState: swarm.TaskStateShutdown}, v}
				switch {
				case !slices.Contains(marked(value), Name(s, tr)) || ofSwarm(s, tr):
				case strings.HasPrefix(value, earlier):
					rest = append(rest, tr)
				default:
					latest = append(latest, tr)
				}
			}
		}
	}
	return append(latest, rest...)
}

// withMarks appends to the traces of a slot the marks on other nodes.
func withMarks(s *store.Snapshot, svc *object.Service, slot int, volumes []string, own []Trace) []Trace {
	for _, m := range marks(s, svc, slot, volumes, false) {
		if !slices.ContainsFunc(own, func(o Trace) bool { return o.Volume == m.Volume && o.Task.NodeID == m.Task.NodeID }) {
			own = append(own, m)
		}
	}
	return own
}

// Mark returns the nodes with the marks that are to outlive a service.
func Mark(s *store.Snapshot, svc *object.Service) []*object.Node {
	volumes := followed(svc, &svc.Spec.TaskTemplate)
	if len(volumes) == 0 || svc.Spec.Mode.Replicated == nil {
		return nil
	}
	slots := slotsOf(s, svc)
	// A new service counts its slots from 1, whatever gaps the old one had.
	var order, away []int
	for _, slot := range slices.Sorted(maps.Keys(slots)) {
		if scaledAway(slots[slot]) {
			away = append(away, slot)
		} else {
			order = append(order, slot)
		}
	}
	perSlot := slices.ContainsFunc(volumes, func(v string) bool { return strings.Contains(v, ".Task.Slot") })
	m := marking{s, map[string]*object.Node{}}
	for i, slot := range append(order, away...) {
		key := markKey(svc.Spec.Name, i+1)
		if perSlot {
			key = markKey(svc.Spec.Name, slot)
		}
		m.slot(key, svc, withMarks(s, svc, slot, volumes, Traces(s, slices.Values(slots[slot]))), volumes)
	}
	return slices.SortedFunc(maps.Values(m.changed), func(a, b *object.Node) int { return cmp.Compare(a.ID, b.ID) })
}

// marking collects the nodes whose marks change.
type marking struct {
	snap    *store.Snapshot
	changed map[string]*object.Node
}

// slot sets the mark of one slot on the nodes of its traces.
func (m marking) slot(key string, svc *object.Service, traces []Trace, volumes []string) {
	names, home := map[string][]string{}, ""
	for _, tr := range traces {
		switch node := tr.Task.NodeID; {
		case !slices.Contains(volumes, tr.Volume):
		case givenUp(m.snap, svc, tr):
			m.set(node, key, "")
		default:
			names[node] = append(names[node], strings.ReplaceAll(Name(m.snap, tr), ",", comma))
			home = cmp.Or(home, node)
		}
	}
	for node, list := range names {
		if value := strings.Join(list, ","); node == home {
			m.set(node, key, value)
		} else {
			m.set(node, key, earlier+value)
		}
	}
}

// set changes a mark; the empty value removes it.
func (m marking) set(node, key, value string) {
	n, ok := m.snap.Nodes.Get(node)
	if !ok || cmp.Or(m.changed[node], n).Spec.Labels[key] == value {
		return
	}
	if n = cmp.Or(m.changed[node], n.Clone().(*object.Node)); n.Spec.Labels == nil {
		n.Spec.Labels = map[string]string{}
	}
	if _, has := n.Spec.Labels[key]; value == "" {
		delete(n.Spec.Labels, key)
	} else if has || len(n.Spec.Labels) < maxLabels {
		n.Spec.Labels[key] = value
	}
	m.changed[node] = n
}
