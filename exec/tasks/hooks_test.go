package tasks

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func TestPostStart_FailsATaskWhoseHookNeverEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &box{state: container.State{Running: true}}
		hangs := func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return context.Cause(ctx)
		}
		revision := &object.Revision{Hooks: true, Spec: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}}}
		c := &Controller{x: &Executor{Containers: b, PostStart: hangs}, a: &object.Assignment{Task: &object.Task{}, Revision: revision}}
		if err := c.postStart(t.Context()); err == nil || !strings.Contains(err.Error(), "within 10 minutes") || b.state.Running {
			t.Errorf("got %v, and the container runs: %v", err, b.state.Running)
		}
	})
}
