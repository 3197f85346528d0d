package tasks

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
)

// listed is a node's containers, which can be listed and removed.
type listed struct {
	Containers
	all     []container.Summary
	removed []string
}

func (l *listed) List(context.Context, bool, bool) ([]container.Summary, error) { return l.all, nil }

func (l *listed) Remove(_ context.Context, id string, _, _ bool) error {
	l.removed = append(l.removed, id)
	return nil
}

func TestExecutor_IgnoresAContainerThatHasInheritedATasksLabel(t *testing.T) {
	labels := map[string]string{labelTaskID: "old"}
	node := &listed{all: []container.Summary{
		{ID: "users", Names: []string{"/debug"}, Labels: labels},
		{ID: "tasks", Names: []string{"/web.1.old"}, Labels: labels},
	}}
	x := &Executor{Containers: node, Logger: slog.New(slog.DiscardHandler)}
	if err := x.Retain(t.Context(), nil); err != nil || !slices.Equal(node.removed, []string{"tasks"}) {
		t.Errorf("removed %v, %v", node.removed, err)
	}
}

// conflicting answers each creation with a conflict. If nameTaken is set, the container exists afterwards.
type conflicting struct {
	Containers
	nameTaken, exists bool
}

func (c *conflicting) Inspect(context.Context, string, bool) (container.InspectResponse, error) {
	if !c.exists {
		return container.InspectResponse{}, errdefs.ErrNotFound
	}
	return container.InspectResponse{}, nil
}

func (c *conflicting) CreateWith(context.Context, string, container.CreateRequest, containers.Extra) (container.CreateResponse, error) {
	c.exists = c.nameTaken
	return container.CreateResponse{}, errdefs.ErrConflict
}

func TestPrepare_AcceptsAConflictOnlyIfTheContainerExists(t *testing.T) {
	for nameTaken, want := range map[bool]error{true: nil, false: errdefs.ErrConflict} {
		c := controller(t, &box{}, 80)
		c.x.Containers, c.x.Images = &conflicting{nameTaken: nameTaken}, &shelf{whole: true}
		if err := c.Prepare(t.Context()); !errors.Is(err, want) {
			t.Errorf("name taken: %t; got %v, want %v", nameTaken, err, want)
		}
	}
}
