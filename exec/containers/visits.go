package containers

import (
	"context"
	"path"
	"slices"
	"strings"

	"skep/exec/containers/record"
	"skep/exec/volumes"
)

// visitOf returns the visit of a container to its volumes, or nil if it has none.
func visitOf(r *record.Container, runs bool) *volumes.Visit {
	writes := map[string]bool{}
	for _, m := range r.Mounts {
		if m.Volume != "" {
			writes[m.Volume] = writes[m.Volume] || !m.Mount.ReadOnly
		}
	}
	if len(writes) == 0 {
		return nil
	}
	return &volumes.Visit{Container: r.ID, Runs: runs, Task: r.IsTask(), Writes: writes, Below: volumesBelow(r), Grants: r.Extra.Volumes}
}

// volumesBelow returns [volumes.Visit.Below].
func volumesBelow(r *record.Container) (below map[string]map[string]string) {
	for declared := range r.Config.Volumes {
		at := path.Clean("/" + declared)
		i := slices.IndexFunc(r.Mounts, func(m record.Mount) bool { return path.Clean(m.Point.Destination) == at })
		if i < 0 || r.Mounts[i].Volume == "" || r.Mounts[i].Mount.ReadOnly {
			continue
		}
		inner := r.Mounts[i].Volume
		for _, outer := range r.Mounts {
			if outer.Volume == "" || outer.Volume == inner || !strings.HasPrefix(at, path.Clean(outer.Point.Destination)+"/") {
				continue
			}
			if below == nil {
				below = map[string]map[string]string{}
			}
			if below[outer.Volume] == nil {
				below[outer.Volume] = map[string]string{}
			}
			below[outer.Volume][at] = inner
		}
	}
	return below
}

// visitFiles keeps the volumes of a container in place while the node itself has them mounted.
func visitFiles(ctx context.Context, store *volumes.Store, r *record.Container, writes bool) (leave func(), err error) {
	v := visitOf(r, false)
	if v == nil {
		return func() {}, nil
	}
	for name := range v.Writes {
		v.Writes[name] = v.Writes[name] && writes
	}
	return func() { store.Leave(v) }, store.Enter(ctx, v)
}

// enterVolumes begins the visit of a run. The caller holds op.
func (c *instance) enterVolumes(ctx context.Context, store *volumes.Store) error {
	v := visitOf(new(c.Record()), true)
	if v == nil {
		return nil
	}
	c.visit.Store(v)
	err := store.Enter(ctx, v)
	if err != nil {
		c.visit.Store(nil)
	}
	return err
}

// resumeVisit notes the visit of a container that an earlier run of the node started.
func (c *instance) resumeVisit(store *volumes.Store) {
	if v := visitOf(&c.record, true); v != nil {
		c.visit.Store(v)
		store.Resume(v)
	}
}

// leaveVolumes ends the visit of a run, if there is one.
func (c *instance) leaveVolumes(store *volumes.Store) {
	if v := c.visit.Swap(nil); v != nil {
		store.Leave(v)
	}
}

// bindHomes ties a new container to the swarm volumes that it names, so that it never starts
// with another volume of the same name.
func bindHomes(store *volumes.Store, r *record.Container) {
	for i, m := range r.Mounts {
		g, ok := store.GrantOf(m.Volume)
		if !ok {
			continue
		}
		r.Mounts[i].Point.Driver = volumes.SwarmDriver
		if !slices.ContainsFunc(r.Extra.Volumes, func(has volumes.Grant) bool { return has.Name == g.Name }) {
			r.Extra.Volumes = append(slices.Clip(r.Extra.Volumes), g)
		}
	}
}

// yieldToWriters gives a container of "run --rm" only read access to the volumes that have their one
// writer, and returns warnings. Such a container is how people look at a volume. Any other may be
// started when the writer is gone, and is refused at its start until then.
func yieldToWriters(store *volumes.Store, r *record.Container) (warnings []string) {
	if !r.Host.AutoRemove {
		return nil
	}
	for i := range r.Mounts {
		if m := &r.Mounts[i]; !m.Mount.ReadOnly && store.HasOneWriter(m.Volume) {
			m.Mount.ReadOnly, m.Point.RW, m.Fill = true, false, false
			warnings = append(warnings, "volume "+m.Volume+" allows only one writer, a service's task, so it is mounted read-only; to write to it, use 'docker exec' in the task's container, or scale the service to 0 first")
		}
	}
	return warnings
}
