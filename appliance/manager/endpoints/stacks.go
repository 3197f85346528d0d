package endpoints

import (
	"slices"
	"strings"

	"skep/appliance/wire"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// memberOf returns the stack of a service and its names there, or nil if it is in no stack or has no DNS names.
func memberOf(svc *object.Service) *wire.Member {
	stack, task := svc.Spec.Labels[labelspec.Stack], &svc.Spec.TaskTemplate
	// A one-off command, such as a migration, has no stack's label, but must find the same database as its service.
	if labelspec.IsRun(svc.Spec.Annotations) {
		stack = svc.Spec.Labels[labelspec.RunStack]
	}
	if stack == "" || len(task.Networks) == 0 {
		return nil
	}
	names := []string{svc.Spec.Name}
	for _, n := range task.Networks {
		names = append(names, n.Aliases...) // a deploy makes the name in the file one of them
	}
	names = append(names, hostnames(svc)...)
	names = slices.DeleteFunc(names, func(name string) bool { return !resolvable(name) })
	slices.Sort(names)
	return &wire.Member{Service: svc.ID, Stack: stack, Names: slices.Compact(names)}
}

// namedReplicas limits how many host names of a service's replicas belong to its stack. All nodes are sent them.
const namedReplicas = 50

// hostnames returns the host names of a service's tasks, as far as they are known before the tasks exist.
func hostnames(svc *object.Service) (names []string) {
	c := svc.Spec.TaskTemplate.ContainerSpec
	switch {
	case c == nil:
		return nil
	case !strings.Contains(c.Hostname, "{{"):
		return []string{c.Hostname}
	}
	mode := svc.Spec.Mode.Replicated
	if mode == nil || mode.Replicas == nil {
		return nil
	}
	// A name that depends on the task or its node gets a space from this, and so is not resolvable.
	const unknown = " "
	for slot := range int(min(*mode.Replicas, namedReplicas)) {
		if name, err := volumes.ScopeOf(svc, slot+1, unknown).ExpandFields(c.Hostname); err == nil {
			names = append(names, name)
		}
	}
	return names
}
