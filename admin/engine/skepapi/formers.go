package skepapi

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// formerUses returns the services that a stack's deploy has left with a former version of its secret or
// config, because they are outside of the stack.
func formerUses(s *store.Snapshot) (all []problems.FormerUse) {
	for svc := range s.Services.All() {
		c := svc.Spec.TaskTemplate.ContainerSpec
		if c == nil || svc.PendingDelete {
			continue
		}
		add := func(kind string, used, current swarm.Annotations) {
			if stack := current.Labels[labelspec.Stack]; stack != "" && stack != svc.Spec.Labels[labelspec.Stack] {
				all = append(all, problems.FormerUse{Service: svc.Spec.Name, Kind: kind, Name: current.Name, Former: used.Name, Stack: stack})
			}
		}
		for _, ref := range c.Secrets {
			if used, current, ok := versions(s.Secrets, ref.SecretID, func(o *object.Secret) swarm.Annotations { return o.Spec.Annotations }); ok {
				add("secret", used, current)
			}
		}
		for _, ref := range c.Configs {
			if used, current, ok := versions(s.Configs, ref.ConfigID, func(o *object.Config) swarm.Annotations { return o.Spec.Annotations }); ok {
				add("config", used, current)
			}
		}
	}
	return all
}

// versions returns the names of a former version and of the object that has taken its place.
func versions[O object.Object](t *store.Table[O], id string, names func(O) swarm.Annotations) (used, current swarm.Annotations, ok bool) {
	o, ok := t.Get(id)
	if !ok || labelspec.FormerOf(names(o)) == "" {
		return used, current, false
	}
	for successor := range t.By(store.ByName, labelspec.FormerOf(names(o))) {
		return names(o), names(successor), true
	}
	return used, current, false
}
