package homes

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// The tasks of a removed service go, and its volumes stay. So the removal turns each trace into a
// mark on its node, an [object.Home]. A later service follows the marks where it has no trace of its own.

// markKey returns the ID that stands for a task in the trace of a mark.
func markKey(service string, slot int) string {
	return object.Home{Service: service, Slot: slot}.LabelKey()
}

func hasRoom(n *object.Node) bool { return len(n.Spec.Labels)+len(n.Homes) < object.MaxHomeLabels }

// Marked returns the volumes that the marks of a node name.
func Marked(n *object.Node) (volumes []string) {
	for _, h := range n.Homes {
		volumes = append(volumes, h.Volumes...)
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}

// Unmark returns the node without the marks of which all volumes are gone, or nil if it has none.
func Unmark(n *object.Node, gone []string) *object.Node {
	stays := func(volume string) bool { return !slices.Contains(gone, volume) }
	next := object.Copy(n)
	for _, h := range n.Homes {
		if !slices.ContainsFunc(h.Volumes, stays) {
			next.SetHome(object.Home{Service: h.Service, Slot: h.Slot})
		}
	}
	if len(next.Homes) == len(n.Homes) {
		return nil
	}
	return next
}

// marks returns the traces that removed services have left for a slot of svc, the latest first.
// The task of such a trace is made up, and its ID is the key of the mark. With anyName, a
// service of another name counts, too.
func marks(s *store.Snapshot, svc *object.Service, slot int, volumes []string, anyName bool) []Trace {
	var latest, earlier []Trace
	for n := range s.Nodes.All() {
		for _, h := range n.Homes {
			nameFits := anyName || h.Service == svc.Spec.Name
			if h.Slot != slot || !nameFits {
				continue
			}
			for _, v := range volumes {
				tr := Trace{&object.Task{ID: h.LabelKey(), ServiceID: svc.ID, Slot: slot, NodeID: n.ID, DesiredState: swarm.TaskStateShutdown}, v}
				switch {
				case !slices.Contains(h.Volumes, Name(s, tr)):
				case ofSwarm(s, tr): // it was adopted since, and its record says where the data is
				case h.Earlier:
					earlier = append(earlier, tr)
				default:
					latest = append(latest, tr)
				}
			}
		}
	}
	return append(latest, earlier...)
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
	// But a volume that is named after its slot belongs to that number.
	perSlot := slices.ContainsFunc(volumes, func(v string) bool { return strings.Contains(v, ".Task.Slot") })
	m := marking{s, map[string]*object.Node{}}
	for i, slot := range append(order, away...) {
		heir := i + 1
		if perSlot {
			heir = slot
		}
		m.slot(svc, heir, withMarks(s, svc, slot, volumes, Traces(s, slices.Values(slots[slot]))), volumes)
	}
	return slices.SortedFunc(maps.Values(m.changed), func(a, b *object.Node) int { return cmp.Compare(a.ID, b.ID) })
}

// marking collects the nodes whose marks change.
type marking struct {
	snap    *store.Snapshot
	changed map[string]*object.Node
}

// slot marks the nodes of one slot's traces, which come latest first, for the slot heir of a new service.
func (m marking) slot(svc *object.Service, heir int, traces []Trace, volumes []string) {
	names := map[string][]string{} // by node
	var latest string
	for _, tr := range traces {
		switch node := tr.Task.NodeID; {
		case !slices.Contains(volumes, tr.Volume): // the service had stopped using it
		case givenUp(m.snap, svc, tr): // an older mark must not lead back to it either
			m.set(node, object.Home{Service: svc.Spec.Name, Slot: heir})
		default:
			names[node] = append(names[node], Name(m.snap, tr))
			latest = cmp.Or(latest, node)
		}
	}
	for node, list := range names {
		m.set(node, object.Home{Service: svc.Spec.Name, Slot: heir, Volumes: list, Earlier: node != latest})
	}
}

// set changes a mark. One without volumes is removed.
func (m marking) set(node string, h object.Home) {
	stored, ok := m.snap.Nodes.Get(node)
	if !ok {
		return
	}
	n := cmp.Or(m.changed[node], stored)
	old, had := n.Home(h.Service, h.Slot)
	unchanged := old.Earlier == h.Earlier && slices.Equal(old.Volumes, h.Volumes)
	tooMany := !had && !hasRoom(n)
	if unchanged || tooMany {
		return
	}
	if n == stored {
		n = object.Copy(stored)
	}
	n.SetHome(h)
	m.changed[node] = n
}
