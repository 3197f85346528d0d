package containers

import (
	"context"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
)

// Inspect describes a container.
func (e *Engine) Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error) {
	c, err := e.index.find(ref)
	if err != nil {
		return container.InspectResponse{}, err
	}
	r := c.Record()
	resp := describeRecord(&r, e.dirs, &e.jobs.Machine)
	resp.NetworkSettings = e.nets.Settings(c, &r)
	c.mu.Lock()
	resp.State, resp.RestartCount = describeState(&c.st, c.health), c.st.Restarts
	resp.ExecIDs = slices.Sorted(maps.Keys(c.execs))
	c.mu.Unlock()
	if size {
		rw, all, err := e.layers.Sizes(ctx, &r)
		if err != nil {
			return resp, err
		}
		resp.SizeRw, resp.SizeRootFs = &rw, &all
	}
	return resp, nil
}

// List describes the containers, the newest first.
func (e *Engine) List(ctx context.Context, all, size bool) ([]container.Summary, error) {
	list := []container.Summary{}
	for _, c := range slices.Backward(e.index.all()) {
		if c.awaitEvents(); c.isRemoved() || !all && !c.Status().Running {
			continue
		}
		s, err := e.summary(ctx, c, size)
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return e.nets.WithLinkNames(list), nil
}

func (e *Engine) summary(ctx context.Context, c *instance, size bool) (container.Summary, error) {
	r := c.Record()
	nets := e.nets.Settings(c, &r)
	s := summaryOf(&r, nets)
	c.mu.Lock()
	addState(&s, &c.st, c.health)
	c.mu.Unlock()
	if size {
		var err error
		if s.SizeRw, s.SizeRootFs, err = e.layers.Sizes(ctx, &r); err != nil {
			return s, err
		}
	}
	return s, nil
}
