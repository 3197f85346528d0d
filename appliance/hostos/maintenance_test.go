package hostos

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
)

func TestAwaitAddresses_EndsWhenTheyHaveMovedOrCannot(t *testing.T) {
	for movedAfter, want := range map[time.Duration]time.Duration{0: 0, time.Second: time.Second, time.Hour: addressTimeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			n := &Maintenance{HasAddress: func() bool { return time.Since(began) < movedAfter }}
			if n.awaitAddresses(t.Context()); time.Since(began) != want {
				t.Errorf("moved after %v: waited %v, want %v", movedAfter, time.Since(began), want)
			}
		})
	}
}

// askedSwarm is a healthy swarm that counts the requests for maintenance.
type askedSwarm struct {
	MaintenanceSwarm
	settled  chan struct{}
	requests int
}

func (s *askedSwarm) Settled() <-chan struct{}      { return s.settled }
func (s *askedSwarm) Healthy(context.Context) error { return nil }

func (s *askedSwarm) Info(context.Context) swarm.Info {
	s.requests++
	return swarm.Info{}
}

func TestEnd_LeavesTheMaintenanceOfTheNextRebootAlone(t *testing.T) {
	s := &askedSwarm{settled: make(chan struct{})}
	n := &Maintenance{Swarm: s, RebootMark: filepath.Join(t.TempDir(), "rebooted")}
	n.Begin(t.Context())
	close(s.settled)
	if err := n.End(t.Context()); err != nil || s.requests != 1 {
		t.Errorf("%d requests, %v; want only that which begins maintenance", s.requests, err)
	}
}

func TestEnd_EndsMaintenanceOnlyOnceAfterEachReboot(t *testing.T) {
	mark := filepath.Join(t.TempDir(), "rebooted")
	s := &askedSwarm{settled: make(chan struct{})}
	close(s.settled)
	wantRequests := func(after string, want int) {
		t.Helper()
		s.requests = 0
		if err := (&Maintenance{Swarm: s, RebootMark: mark}).End(t.Context()); err != nil || s.requests != want {
			t.Errorf("after %s: %d requests, %v; want %d", after, s.requests, err, want)
		}
	}
	wantRequests("an upgrade", 0)
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantRequests("a reboot", 1)
	wantRequests("a restart of the process", 0)
	(&Maintenance{Swarm: s, RebootMark: mark}).Begin(t.Context())
	wantRequests("a shutdown that was cancelled", 1)
}

type listedContainers []container.Summary

func (l listedContainers) List(context.Context, bool, bool) ([]container.Summary, error) {
	return l, nil
}

func TestTasksHaveVolumes_IgnoresAContainerThatInheritedATasksLabel(t *testing.T) {
	for name, want := range map[string]bool{"/db.1.t": true, "/mine": false} {
		n := &Maintenance{Containers: listedContainers{{
			Names: []string{name}, Labels: map[string]string{"com.docker.swarm.task.id": "t"}, Mounts: []container.MountPoint{{Type: "volume"}},
		}}}
		if got := n.tasksHaveVolumes(t.Context()); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
