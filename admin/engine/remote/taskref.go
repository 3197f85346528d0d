package remote

import (
	"cmp"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// tasksHeader on an inspect of a container asks to take a service's name or a task's ID, too.
// "docker inspect" tries containers first, and without the header these must reach their own objects.
const tasksHeader = "Skep-Tasks"

// taskByName returns the task that a reference such as web.1 means, as "service ps" prints it, or
// nil. If wide is set, the reference may also be a service's name, or a task's ID or a prefix of it.
func taskByName(s *store.Snapshot, ref string, wide bool) (*object.Task, error) {
	named := func(name string) *object.Service {
		if o, err := s.Services.Find(name); err == nil && o.Spec.Name == name {
			return o
		}
		return nil
	}
	if t, ok := s.Tasks.Get(ref); ok && wide {
		return t, nil
	}
	if o := named(ref); o != nil && wide {
		return bestTask(s, o, "")
	}
	if name, slot, ok := strings.Cut(ref, "."); ok && slot != "" && !strings.Contains(slot, ".") && named(name) != nil {
		return bestTask(s, named(name), slot)
	}
	const shortest = 6 // a shorter prefix is more likely a mistyped name
	if !wide || len(ref) < shortest {
		return nil, nil
	}
	t, err := s.Tasks.Find(ref)
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	return t, err
}

// bestTask returns the task of a service, or of one of its slots, that a user most likely means:
// one that runs, of the lowest slot. Otherwise it is the last one that had a container.
func bestTask(s *store.Snapshot, service *object.Service, slot string) (best *object.Task, err error) {
	idle := func(t *object.Task) int {
		switch {
		case t.Status.State != swarm.TaskStateRunning && t.Status.State != swarm.TaskStateStarting:
			return 2
		case t.Status.State == swarm.TaskStateStarting:
			return 1
		case t.DesiredState != swarm.TaskStateRunning, swarmstate.IsDown(s, t.NodeID):
			return 1
		}
		return 0
	}
	for t := range s.Tasks.By(store.ByService, service.ID) {
		if c := t.Status.ContainerStatus; c == nil || c.ContainerID == "" || (slot != "" || t.IsPreDeploy()) && t.SlotName() != slot {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(idle(t), idle(best)), cmp.Compare(t.Slot, best.Slot), best.CreatedAt.Compare(t.CreatedAt)) < 0 {
			best = t
		}
	}
	if best == nil {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s has no task with a container; see 'docker service ps %s'",
			strings.TrimSuffix(service.Spec.Name+"."+slot, "."), service.Spec.Name)
	}
	return best, nil
}
