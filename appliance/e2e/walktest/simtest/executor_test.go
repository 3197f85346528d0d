package simtest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/agent"
	"skep/exec/taskerr"
	"skep/exec/volumes"
	"skep/store/object"
)

// executor implements [agent.Executor].
type executor struct{ p *process }

func (e executor) Describe(context.Context) (swarm.NodeDescription, error) {
	d := swarm.NodeDescription{Hostname: e.p.name, Platform: swarm.Platform{OS: "linux", Architecture: "x86_64"}}
	d.Engine.Labels = object.WithFormat(nil)
	return d, nil
}

func (e executor) Controller(a *object.Assignment) (agent.Controller, error) {
	if e.p.w.images != nil {
		return shopTask{controller{e.p, a.Task}, a}, nil
	}
	return controller{e.p, a.Task}, nil
}

func (e executor) Retain(_ context.Context, tasks []string) error {
	for _, c := range e.p.all() {
		if c.visit.Task && !slices.Contains(tasks, c.id) {
			e.p.remove(c.id)
		}
	}
	return nil
}

// controller implements [agent.Controller].
type controller struct {
	p    *process
	task *object.Task
}

// takeTime stands for the time that a step of a real container takes.
func takeTime(ctx context.Context) error {
	select {
	case <-time.After(150 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c controller) Prepare(ctx context.Context) error {
	if len(c.task.Volumes) != 2 {
		return errors.New("the task was not given its volumes")
	}
	if err := takeTime(ctx); err != nil {
		return err
	}
	return c.p.create(ctx, c.task.ID, true, volumes.Grant(c.task.Volumes[0]), volumes.Grant(c.task.Volumes[1]))
}

func (c controller) Start(ctx context.Context) error { return c.p.start(ctx, c.task.ID) }

func (c controller) Wait(ctx context.Context) error {
	box := c.p.container(c.task.ID)
	if box == nil {
		return errors.New("no such container")
	}
	ended, _ := box.outcome()
	if ended == nil {
		return errors.New("the container has not started")
	}
	select {
	case <-ended:
		if _, code := box.outcome(); code != 0 {
			return &taskerr.ExitError{Code: code}
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c controller) Shutdown(ctx context.Context) error {
	err := takeTime(ctx)
	if box := c.p.container(c.task.ID); box != nil && err == nil {
		box.stop(143)
	}
	return err
}

func (c controller) Remove(context.Context) error {
	c.p.remove(c.task.ID)
	return nil
}

func (c controller) Status(context.Context) (*swarm.ContainerStatus, []swarm.PortConfig, error) {
	box := c.p.container(c.task.ID)
	if box == nil {
		return nil, nil, nil
	}
	box.mu.Lock()
	defer box.mu.Unlock()
	s := &swarm.ContainerStatus{ContainerID: box.id, ExitCode: box.code}
	if box.running {
		s.PID = 100
	}
	return s, nil, nil
}
