package hostos

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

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
	n := &Maintenance{Swarm: s}
	n.Begin(t.Context())
	close(s.settled)
	if err := n.End(t.Context()); err != nil || s.requests != 1 {
		t.Errorf("%d requests, %v; want only that which begins maintenance", s.requests, err)
	}
}
