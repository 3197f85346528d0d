package homes

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// Left returns the volumes that the slots of a service have left behind, and that none of its
// tasks uses. It does not consider whether their nodes still exist or have given them up, so
// only a change of the service or its tasks adds to the result.
func Left(s *store.Snapshot, svc *object.Service) (out []object.LeftVolume) {
	volumes := followed(svc, &svc.Spec.TaskTemplate)
	if len(volumes) == 0 || svc.Spec.Mode.Replicated == nil {
		return nil
	}
	slots := slotsOf(s, svc)
	type place struct{ node, volume string }
	used := map[place]bool{}
	for _, slot := range slices.Sorted(maps.Keys(slots)) {
		latest := map[string]*object.Task{}
		own := Traces(s, slices.Values(slots[slot]))
		if len(own) == 0 {
			continue
		}
		for _, tr := range withMarks(s, svc, slot, volumes, own) {
			to := latest[tr.Volume]
			switch {
			case !slices.Contains(volumes, tr.Volume):
			case to == nil:
				latest[tr.Volume] = tr.Task
				if !scaledAway(slots[slot]) {
					used[place{tr.Task.NodeID, Name(s, tr)}] = true
				}
			case !scaledAway(slots[slot]):
				out = append(out, object.LeftVolume{
					ServiceID: svc.ID, Slot: slot, Name: Name(s, tr),
					From:   object.TaskOnNode{Task: tr.Task.ID, Node: tr.Task.NodeID},
					To:     object.TaskOnNode{Task: to.ID, Node: to.NodeID},
					Before: returnedTo(s, svc, slots[slot], tr, to.NodeID),
				})
			}
		}
	}
	return slices.DeleteFunc(out, func(v object.LeftVolume) bool { return used[place{v.From.Node, v.Name}] })
}

// returnedTo returns the ID of the task or the key of the mark that shows that a slot used a volume
// on its home before it left the trace tr elsewhere, or "".
func returnedTo(s *store.Snapshot, svc *object.Service, slot []*object.Task, tr Trace, home string) string {
	if t := before(s, slices.Values(slot), tr, home); t != nil {
		return t.ID
	}
	n, ok := s.Nodes.Get(home)
	if !ok || !slices.Contains(slot, tr.Task) { // two marks do not tell where the slot began
		return ""
	}
	h, _ := n.Home(svc.Spec.Name, tr.Task.Slot)
	if !h.Earlier && slices.Contains(h.Volumes, Name(s, tr)) {
		return h.LabelKey()
	}
	return ""
}

func slotsOf(s *store.Snapshot, svc *object.Service) map[int][]*object.Task {
	slots := map[int][]*object.Task{}
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		slots[t.Slot] = append(slots[t.Slot], t)
	}
	return slots
}

func scaledAway(slot []*object.Task) bool {
	return !slices.ContainsFunc(slot, func(t *object.Task) bool { return t.DesiredState != swarm.TaskStateRemove })
}

// field matches a template's action that only prints a field. Templates are not executed
// here: a user's template must not cost the managers time.
var field = regexp.MustCompile(`\{\{\s*\.[\w.]+\s*\}\}`)

// Name returns the name that a trace's volume has on its node. Of a template, it expands the
// fields that name the service, the slot and the node.
func Name(s *store.Snapshot, tr Trace) string {
	if !strings.Contains(tr.Volume, "{{") {
		return tr.Volume
	}
	t := tr.Task
	values := map[string]string{".Task.Slot": strconv.Itoa(t.Slot), ".Service.ID": t.ServiceID, ".Node.ID": t.NodeID}
	if svc, ok := s.Services.Get(t.ServiceID); ok {
		values[".Service.Name"] = svc.Spec.Name
	}
	if n, ok := s.Nodes.Get(t.NodeID); ok {
		values[".Node.Hostname"] = n.Description.Hostname
	}
	return expand(tr.Volume, values)
}

// expand replaces those fields of a template that have a value.
func expand(template string, values map[string]string) string {
	return field.ReplaceAllStringFunc(template, func(action string) string {
		return cmp.Or(values[strings.Trim(action, "{} \t")], action)
	})
}
