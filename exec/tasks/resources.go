package tasks

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/containers"
	"skep/exec/taskerr"
	"skep/store/devicespec"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// The scheduler counts a node's generic resources; the node chooses which of the named
// ones a task gets. The only record of that is a label of the task's container, so it
// survives a restart of the node. A container has its resources until it ends.

// Resource is a generic resource of the node: one with a Name, or Count equal ones.
type Resource struct {
	Kind, Name string
	Count      int64
	// Devices are given to each task that has the resource.
	Devices []container.DeviceMapping
}

func (r Resource) key() string { return r.Kind + "=" + r.Name }

// Resources is a list of generic resources. A kind has names or a count, not both.
type Resources []Resource

// Describe returns the resources for the node's description.
func (rs Resources) Describe() (all []swarm.GenericResource) {
	for _, r := range rs {
		if r.Name == "" {
			all = append(all, swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: r.Kind, Value: r.Count}})
			continue
		}
		all = append(all, swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: r.Kind, Value: r.Name}})
	}
	return all
}

// choose returns the resources for a reservation, without those whose keys are in used.
// The error is temporary if the node has enough, but not enough are free.
func (rs Resources) choose(want []swarm.GenericResource, used map[string]bool) (Resources, error) {
	if _, missing := rs.match(want, nil); missing != "" {
		if devicespec.IsKind(missing) {
			return nil, errkind.Errorf(errdefs.ErrFailedPrecondition, "the node's CDI files list too few devices of the kind %s", missing)
		}
		return nil, errkind.Errorf(errdefs.ErrFailedPrecondition, "swarm.generic_resources in the node file lists too few resources of the kind %s", missing)
	}
	chosen, missing := rs.match(want, used)
	if missing != "" {
		return nil, errkind.Errorf(taskerr.ErrTemporary, "waiting for generic resource %s, which another task is using", missing)
	}
	return chosen, nil
}

// match returns the free resources that a reservation gets, and the names of what it lacks.
func (rs Resources) match(want []swarm.GenericResource, used map[string]bool) (chosen Resources, missing string) {
	need := map[string]int64{} // by key, or by kind if any name will do
	for _, g := range want {
		if d := g.DiscreteResourceSpec; d != nil {
			need[d.Kind] += d.Value
		} else if n := g.NamedResourceSpec; n != nil {
			need[Resource{Kind: n.Kind, Name: n.Value}.key()]++
		}
	}
	for _, r := range rs {
		as := r.key()
		if need[as] == 0 {
			as = r.Kind
		}
		if r.Count = min(max(r.Count, 1), need[as]); r.Count > 0 && !used[r.key()] {
			need[as] -= r.Count
			chosen = append(chosen, r)
		}
	}
	maps.DeleteFunc(need, func(_ string, n int64) bool { return n == 0 })
	return chosen, strings.Join(slices.Sorted(maps.Keys(need)), ", ")
}

// addTo gives a container the resources: their devices, and for each kind the variable
// DOCKER_RESOURCE_<KIND> with the names or the count.
func (rs Resources) addTo(req container.CreateRequest) {
	var keys []string
	values := map[string][]string{}
	for _, r := range rs {
		value := strconv.FormatInt(r.Count, 10)
		if r.Name != "" {
			value, keys = r.Name, append(keys, r.key())
		}
		kind := r.Kind
		if devicespec.IsKind(kind) {
			kind = devicespec.Class(kind) // a shell cannot read a variable with the vendor's dots
			req.HostConfig.DeviceRequests = append(req.HostConfig.DeviceRequests, devicespec.Named(r.key()))
		}
		variable := "DOCKER_RESOURCE_" + strings.ToUpper(kind) + "="
		values[variable] = append(values[variable], value)
		for _, d := range r.Devices {
			if !slices.Contains(req.HostConfig.Devices, d) { // several may need one control device
				req.HostConfig.Devices = append(req.HostConfig.Devices, d)
			}
		}
	}
	for _, variable := range slices.Sorted(maps.Keys(values)) {
		req.Env = slices.DeleteFunc(req.Env, func(e string) bool { return strings.HasPrefix(e, variable) })
		req.Env = append(req.Env, variable+strings.Join(values[variable], ","))
	}
	req.Labels[labelspec.GenericResources] = strings.Join(keys, ",")
}

// usedResources returns the keys of the named resources of containers that have not ended.
func usedResources(list []container.Summary) map[string]bool {
	used := map[string]bool{}
	for _, c := range list {
		if c.Labels[labelTaskID] == "" || c.State == container.StateExited || c.State == container.StateDead {
			continue
		}
		for key := range strings.SplitSeq(c.Labels[labelspec.GenericResources], ",") {
			used[key] = true
		}
	}
	return used
}

// allResources returns the resources of the node file, and the CDI devices that the node has now.
func (x *Executor) allResources() Resources {
	all := slices.Clip(x.Resources)
	if x.Devices == nil {
		return all
	}
	for _, unit := range x.Devices().Units {
		kind, name, _ := strings.Cut(unit, "=")
		all = append(all, Resource{Kind: kind, Name: name})
	}
	return all
}

// create creates the task's container with the generic resources that it reserves.
func (c *Controller) create(ctx context.Context, req container.CreateRequest, extra containers.Extra) error {
	if want := object.GenericResources(&c.a.Revision.Spec); len(want) > 0 {
		c.x.choosing.Lock()
		defer c.x.choosing.Unlock()
		list, err := c.x.Containers.List(ctx, true, false)
		if err != nil {
			return err
		}
		chosen, err := c.x.allResources().choose(want, usedResources(list))
		if err != nil {
			return err
		}
		chosen.addTo(req)
	}
	_, err := c.x.Containers.CreateWith(ctx, c.name, req, extra)
	return err
}

// release frees the named resources of a container that will never start, by removing it.
func (c *Controller) release(ctx context.Context, in container.InspectResponse) error {
	if in.Config == nil || in.Config.Labels[labelspec.GenericResources] == "" || in.State == nil || in.State.Status != container.StateCreated {
		return nil
	}
	return c.Remove(ctx)
}

// startFailed returns the error of a start, and releases the resources unless the agent
// will repeat the start.
func (c *Controller) startFailed(ctx context.Context, in container.InspectResponse, err error) error {
	if errors.Is(err, taskerr.ErrTemporary) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return errors.Join(err, c.release(ctx, in))
}
