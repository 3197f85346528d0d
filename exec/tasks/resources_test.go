package tasks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/taskerr"
	"skep/store/labelspec"
)

func TestResources_GoToOneContainerAtATime(t *testing.T) {
	devices := func(own string) []container.DeviceMapping {
		return []container.DeviceMapping{{PathOnHost: own}, {PathOnHost: "ctl"}}
	}
	node := Resources{{Kind: "gpu", Name: "a", Devices: devices("0")}, {Kind: "gpu", Name: "b", Devices: devices("1")}, {Kind: "seat", Count: 4}}
	one, a := Resource{Kind: "gpu", Count: 1}, Resource{Kind: "gpu", Name: "a"}
	for _, tt := range []struct {
		reserved Resources
		other    container.ContainerState // of the container that got gpu=a
		want     string
	}{
		{Resources{one}, "exited", "[DOCKER_RESOURCE_GPU=a] gpu=a, 2 devices"},
		{Resources{one}, "created", "[DOCKER_RESOURCE_GPU=b] gpu=b, 2 devices"},
		{Resources{one, a}, "exited", "[DOCKER_RESOURCE_GPU=a,b] gpu=a,gpu=b, 3 devices"},
		{Resources{{Kind: "gpu", Name: "b"}}, "exited", "[DOCKER_RESOURCE_GPU=b] gpu=b, 2 devices"},
		{Resources{{Kind: "seat", Count: 3}}, "running", "[DOCKER_RESOURCE_SEAT=3] , 0 devices"},
		{Resources{a}, "paused", "waiting for generic resource gpu=a,"},
		{Resources{one, one}, "running", "waiting for generic resource gpu,"},
		{Resources{{Kind: "seat", Count: 5}}, "exited", "too few resources of the kind seat"},
		{Resources{{Kind: "gpu", Name: "c"}}, "exited", "too few resources of the kind gpu=c"},
	} {
		used := usedResources([]container.Summary{{State: tt.other, Labels: map[string]string{labelTaskID: "t", labelspec.GenericResources: "gpu=a"}}})
		chosen, err := node.choose(tt.reserved.Describe(), used)
		req := container.CreateRequest{Config: &container.Config{Labels: map[string]string{}}, HostConfig: &container.HostConfig{}}
		chosen.addTo(req)
		got := fmt.Sprintf("%v %s, %d devices, %v", req.Env, req.Labels[labelspec.GenericResources], len(req.HostConfig.Devices), err)
		if !strings.Contains(got, tt.want) || errors.Is(err, taskerr.ErrTemporary) != strings.HasPrefix(tt.want, "waiting") {
			t.Errorf("%v beside a container that is %s: got %s, want %s", tt.reserved, tt.other, got, tt.want)
		}
	}
}

// unstarted is a container whose start fails.
type unstarted struct {
	box
	err     error
	removed bool
}

func (u *unstarted) StartInTurn(context.Context, string) error { return u.err }

func (u *unstarted) Remove(context.Context, string, bool, bool) error {
	u.removed = true
	return nil
}

func TestResources_AreFreeWhenTheTaskEndsWithoutAStart(t *testing.T) {
	for _, tt := range []struct {
		step func(*Controller, context.Context) error
		err  error
		free bool
	}{
		{(*Controller).Shutdown, nil, true},
		{(*Controller).Start, errors.New("no such program"), true},
		{(*Controller).Start, taskerr.ErrTemporary, false},
	} {
		u := &unstarted{err: tt.err}
		u.state.Status, u.config.Labels = container.StateCreated, map[string]string{labelspec.GenericResources: "gpu=a"}
		c := controller(t, &box{}, 80)
		c.x.Containers = u
		if err := tt.step(c, t.Context()); !errors.Is(err, tt.err) || u.removed != tt.free {
			t.Errorf("%v: got %v, removed %v", tt.err, err, u.removed)
		}
	}
}
