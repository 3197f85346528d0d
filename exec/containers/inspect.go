package containers

import (
	"context"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/execs"
	"skep/exec/containers/fileaccess"
	"skep/exec/containers/launch"
	"skep/exec/containers/netconf"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/store/labelspec"
)

// inspector describes and measures containers. It changes none.
type inspector struct {
	dirs   record.Dirs
	index  *index
	procs  *procs.Table
	nets   *netconf.Connector
	jobs   *launch.Builder
	layers *fileaccess.Opener
	events execs.Publisher
}

// Inspect describes a container.
func (in *inspector) Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error) {
	c, err := in.index.find(ref)
	if err != nil {
		return container.InspectResponse{}, err
	}
	r := c.Record()
	resp := describeRecord(&r, in.dirs, &in.jobs.Machine)
	resp.NetworkSettings = in.nets.Settings(c, &r)
	c.mu.Lock()
	resp.State, resp.RestartCount = describeState(&c.st, c.health), c.st.Restarts
	resp.ExecIDs = slices.Sorted(maps.Keys(c.execs))
	c.mu.Unlock()
	if size {
		rw, all, err := in.layers.Sizes(ctx, &r)
		if err != nil {
			return resp, err
		}
		resp.SizeRw, resp.SizeRootFs = &rw, &all
	}
	return resp, nil
}

// List describes the containers, the newest first.
func (in *inspector) List(ctx context.Context, all, size bool) ([]container.Summary, error) {
	list := []container.Summary{}
	for _, c := range slices.Backward(in.index.all()) {
		c.awaitEvents()
		unlisted := c.isRemoved() || !all && !c.Status().Running
		if unlisted {
			continue
		}
		s, err := in.summary(ctx, c, size)
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return in.nets.WithLinkNames(list), nil
}

// OfTask returns the ID of a task's container, or "". Unlike List, it describes no container.
func (in *inspector) OfTask(task string) string {
	for _, c := range slices.Backward(in.index.all()) {
		if r := c.Record(); !c.isRemoved() && labelspec.TaskOf(r.Config.Labels, r.Name) == task {
			return c.id
		}
	}
	return ""
}

func (in *inspector) summary(ctx context.Context, c *instance, size bool) (container.Summary, error) {
	r := c.Record()
	nets := in.nets.Settings(c, &r)
	s := summaryOf(&r, nets)
	c.mu.Lock()
	addState(&s, &c.st, c.health)
	c.mu.Unlock()
	if size {
		var err error
		if s.SizeRw, s.SizeRootFs, err = in.layers.Sizes(ctx, &r); err != nil {
			return s, err
		}
	}
	return s, nil
}
