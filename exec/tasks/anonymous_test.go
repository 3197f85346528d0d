package tasks

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/taskerr"
	"skep/store/labelspec"
	"skep/store/object"
)

// history has the earlier containers of a node.
type history struct {
	Containers
	list  []container.Summary
	lists int
}

func (h *history) List(context.Context, bool, bool) ([]container.Summary, error) {
	h.lists++
	return h.list, nil
}

func TestAnonymousVolumes_AreInheritedOrAskedFor(t *testing.T) {
	for name, tt := range map[string]struct {
		declared, asks []string
		// labels are those that the leader adds, and had is the path of the previous container's volume.
		labels map[string]string
		had    string
		lists  int
	}{
		"no VOLUME":  {labels: map[string]string{labelspec.HandsOn: ""}},
		"replicas":   {declared: []string{"/rows"}},
		"given up":   {declared: []string{"/rows", "/tmp"}, labels: map[string]string{labelspec.HandsOn: "/rows"}},
		"first task": {declared: []string{"/rows"}, labels: map[string]string{labelspec.HandsOn: ""}, asks: []string{"/rows"}, lists: 1},
		"successor":  {declared: []string{"/rows"}, labels: map[string]string{labelspec.HandsOn: ""}, had: "/rows", lists: 1},
		"new VOLUME": {declared: []string{"/rows", "/wal"}, labels: map[string]string{labelspec.HandsOn: ""}, had: "/rows", asks: []string{"/wal"}, lists: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, node := controller(t, &box{}, 80), &history{}
			c.a.Task.Replaces, c.a.Task.Slot = "old", 1
			c.a.Revision.Service.Labels = tt.labels
			c.a.Revision.Spec.ContainerSpec.Mounts = nil
			c.x.Containers = node
			c.x.DeclaredVolumes = func(context.Context, string) ([]string, error) { return tt.declared, nil }
			if tt.had != "" {
				node.list = []container.Summary{{
					Names: []string{"/db.1.old"}, Labels: map[string]string{labelTaskID: "old", labelServiceID: c.a.Task.ServiceID},
					Mounts: []container.MountPoint{{Type: "volume", Name: "abc", Destination: tt.had}},
				}}
			}
			_, err := c.anonymousVolumes(t.Context(), "db", nil)
			var asks []string
			if errors.Is(err, taskerr.ErrTemporary) {
				asks = object.AwaitedVolumes(swarm.TaskStatus{State: swarm.TaskStatePreparing, Err: err.Error()})
			}
			if !slices.Equal(asks, tt.asks) || node.lists != tt.lists {
				t.Errorf("%s: asks for %q after %d listings, want %q after %d", name, asks, node.lists, tt.asks, tt.lists)
			}
			<-time.After(leaderPatience)
			if inherited, err := c.anonymousVolumes(t.Context(), "db", nil); err != nil || tt.had != "" && inherited[tt.had] != "abc" {
				t.Errorf("%s: without an answer it inherits %v: %v", name, inherited, err)
			}
		})
	}
}
