package hostos

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store/pace"
	"skep/store/volumes"
)

// Before its machine ends, and before it leaves its swarm, a node waits until the standby copies of its volumes have
// every write. Maintenance stops the tasks, and the leader sends the last syncs (appliance/manager/volumes).

const (
	// handOverTimeout limits the wait for the tasks to stop and for the syncs.
	handOverTimeout = 5 * time.Minute
	// electionTimeout is how long the managers may fail to answer. When a UPS shuts all machines down, they never will.
	electionTimeout = 15 * time.Second
)

// MaintenanceVolumes has the swarm volumes whose home is this node.
type MaintenanceVolumes interface {
	BeginShutdown()
	EndShutdown()
	Shutdown() *volumes.Shutdown
}

// pendingVolumes is a manager's answer to a node's [volumes.Shutdown].
type pendingVolumes struct{ Names []string }

// HandOverRoute returns the route at which a manager says which volumes a node has yet to hand over.
func (n *Maintenance) HandOverRoute() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /handover", Handler: control.Handle(n.answerHandOver)}
}

func (n *Maintenance) answerHandOver(ctx context.Context, from pki.Node, d *volumes.Shutdown) (*pendingVolumes, error) {
	s, err := n.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return &pendingVolumes{Names: d.Pending(s.Snapshot(), from.ID, time.Now())}, nil
}

// HandOver returns when nothing more can be handed over. A failure is only logged, because the machine ends in any case.
func (n *Maintenance) HandOver(ctx context.Context) {
	if len(n.Volumes.Shutdown().Stopped) == 0 {
		return
	}
	if err := n.awaitLastSyncs(ctx); err != nil {
		n.Logger.WarnContext(ctx, "continuing although the latest writes to volumes were not synced to their copies", "err", err)
	}
}

// DrainAndHandOver is for a node that is about to end its machine itself. It hands the volumes over during the drain, so
// that a database does not stay down until all other tasks have moved.
func (n *Maintenance) DrainAndHandOver(ctx context.Context) {
	n.Volumes.BeginShutdown()
	var handing sync.WaitGroup
	defer handing.Wait()
	handing.Go(func() { n.HandOver(ctx) })
	n.Begin(ctx)
}

// HandOverToLeave hands the volumes over before the node leaves its swarm. Nothing can start to write to them until the
// caller calls resume, which it must do whether or not the node has left.
func (n *Maintenance) HandOverToLeave(ctx context.Context) (resume func()) {
	n.Volumes.BeginShutdown()
	// Users also force a node out of a swarm that has lost its managers, and should not have to wait for those.
	if n.Swarm.Healthy(ctx) == nil {
		n.HandOver(ctx)
		n.callOff(context.WithoutCancel(ctx))
	}
	return n.Volumes.EndShutdown
}

// callOff ends the maintenance that this process has begun, if any. The swarm would otherwise expect the node back.
func (n *Maintenance) callOff(ctx context.Context) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.begun {
		return
	}
	if _, err := n.requestMaintenanceLocked(ctx, maintenance{}); err != nil {
		n.Logger.WarnContext(ctx, "could not end the node's maintenance", "err", err)
	}
}

func (n *Maintenance) awaitLastSyncs(ctx context.Context) error {
	began := time.Now()
	answered, stopping := began, false
	for {
		pending, err := askManagers(ctx, n.Swarm, "/handover", n.Volumes.Shutdown(), n.answerHandOver)
		if err == nil && len(pending.Names) > 0 && !stopping {
			_, err = n.requestMaintenance(ctx, maintenance{Begin: true})
			stopping = err == nil
		}
		switch {
		case err != nil:
			if time.Since(answered) >= electionTimeout {
				return fmt.Errorf("ask the managers: %w", err)
			}
		case len(pending.Names) == 0:
			return nil
		case time.Since(began) >= handOverTimeout:
			return fmt.Errorf("volumes not synced within %v: %s", handOverTimeout, strings.Join(pending.Names, ", "))
		default:
			answered = time.Now()
		}
		if err = pace.Pause(ctx, time.Second/4); err != nil {
			return err
		}
	}
}
