package stackapi

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/stack"
	"skep/store"
	"skep/store/object"
)

// digests returns the digests of a stack's services, by their names.
func digests(s *store.Snapshot, name string) map[string]string {
	all := map[string]string{}
	for o := range s.Services.All() {
		if !o.PendingDelete && o.Spec.Labels[stack.Label] == name {
			all[o.Spec.Name] = digest(o.Spec)
		}
	}
	return all
}

// digest covers the fields that are set, so a version that knows more fields gets the same one. It
// leaves out the count of restarts, and the platforms, which clients list in different ways.
func digest(spec swarm.ServiceSpec) string {
	spec = object.Copy(spec)
	spec.TaskTemplate.ForceUpdate = 0
	if p := spec.TaskTemplate.Placement; p != nil {
		p.Platforms = nil
	}
	var text []byte
	for _, field := range stack.Diff(nil, spec) {
		text = fmt.Appendf(text, "%q=%q\n", field.Field, field.To)
	}
	return fmt.Sprintf("%.16x", sha256.Sum256(text))
}

// changes returns what happened to the services between two results of [digests].
func changes(then, now map[string]string) (steps []stack.Step) {
	all := maps.Clone(now)
	maps.Copy(all, then)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		step := stack.Step{Kind: "service", Name: name, Action: stack.Update}
		switch {
		case then[name] == now[name]:
			continue
		case then[name] == "":
			step.Action = stack.Create
		case now[name] == "":
			step.Action = stack.Remove
		}
		steps = append(steps, step)
	}
	return steps
}
