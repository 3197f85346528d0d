package endpoints

import (
	"slices"
	"strings"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// memberOf returns the stack of a service and its names there, or nil if it is in no stack or has no DNS names.
func memberOf(snap *store.Snapshot, svc *object.Service) *wire.Member {
	stack, task := svc.Spec.Labels[labelspec.Stack], &svc.Spec.TaskTemplate
	// A one-off command, such as a migration, has no stack's label, but must find the same database as its service.
	if labelspec.IsRun(svc.Spec.Annotations) {
		if of, err := snap.Services.Find(svc.Spec.Labels[labelspec.Run]); err == nil {
			stack = of.Spec.Labels[labelspec.Stack]
		}
	}
	if stack == "" || len(task.Networks) == 0 {
		return nil
	}
	names := []string{svc.Spec.Name}
	for _, n := range task.Networks {
		names = append(names, n.Aliases...) // a deploy makes the name in the file one of them
	}
	if c := task.ContainerSpec; c != nil && !strings.Contains(c.Hostname, "{{") {
		names = append(names, c.Hostname)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !resolvable(name) })
	slices.Sort(names)
	return &wire.Member{Service: svc.ID, Stack: stack, Names: slices.Compact(names)}
}
