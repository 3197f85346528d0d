package stackapi

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/stackstate"
	"skep/store"
	"skep/store/object"
)

// A Compose file that is stored without a release goes out of date when somebody changes the stack's services. It is
// therefore stored with a digest of each service, from which the later changes can be listed.

// digests returns the digests of a stack's services, by their names.
func digests(s *store.Snapshot, name string) map[string]string {
	all := map[string]string{}
	for service, spec := range stackstate.StackSpecs(s, name) {
		all[service] = specDigest(spec)
	}
	return all
}

// specDigest covers the fields that are set, so a version that knows more fields gets the same one. It
// leaves out the counter of forced updates, and the platforms, which clients list in different ways.
func specDigest(spec swarm.ServiceSpec) string {
	spec = object.Copy(spec)
	spec.TaskTemplate.ForceUpdate = 0
	if p := spec.TaskTemplate.Placement; p != nil {
		p.Platforms = nil
	}
	var text []byte
	for _, field := range api.DiffSpecs(nil, spec) {
		text = fmt.Appendf(text, "%q=%q\n", field.Field, field.To)
	}
	return fmt.Sprintf("%.16x", sha256.Sum256(text))
}

// changesBetween returns what happened to the services between two results of [digests].
func changesBetween(then, now map[string]string) (steps []api.StackStep) {
	all := maps.Clone(now)
	maps.Copy(all, then)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		step := api.StackStep{Kind: "service", Name: name, Action: api.StepUpdate}
		switch {
		case then[name] == now[name]:
			continue
		case then[name] == "":
			step.Action = api.StepCreate
		case now[name] == "":
			step.Action = api.StepRemove
		}
		steps = append(steps, step)
	}
	return steps
}
