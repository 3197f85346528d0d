package appliance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// drainTimeout limits how long a restart waits until the node's tasks have moved.
	drainTimeout = 40 * time.Second
	// requestTimeout limits one request to one manager.
	requestTimeout = 15 * time.Second
	// maintenanceRetry is the pause before the managers are informed again that the node
	// is back.
	maintenanceRetry = 5 * time.Second
	// maxConflicts limits how often a conflicting change of a node is repeated.
	maxConflicts = 20
)

// maintenance is a node's request to a manager before and after it restarts, and the
// response. Managers of earlier versions do not have this route.
type maintenance struct {
	// Begin is true to drain the node, false when it is back.
	Begin bool
	// Drained reports that the node is drained.
	Drained bool
}

// answerMaintenance drains the calling node or restores its availability.
func (n *node) answerMaintenance(ctx context.Context, from pki.Node, m *maintenance) (*maintenance, error) {
	s, err := n.membership.Store(ctx)
	if err != nil {
		return nil, err
	}
	for range maxConflicts {
		snapshot := s.Snapshot()
		old, ok := snapshot.Nodes.Get(from.ID)
		if !ok {
			return nil, errkind.Errorf(errdefs.ErrNotFound, "node %s is not part of the swarm", from.ID)
		}
		spec, changed := backInService(old.Spec)
		if m.Begin {
			spec, changed = outOfService(old.Spec, elsewhere(snapshot, from.ID))
		}
		answer := &maintenance{Begin: m.Begin, Drained: spec.Availability == swarm.NodeAvailabilityDrain}
		if !changed {
			return answer, nil
		}
		if !m.Begin && old.Status.State == swarm.NodeStateDown {
			// Without the label, the tasks that wait for the node would move.
			return nil, errkind.Errorf(errdefs.ErrUnavailable, "node %s has not connected yet", from.ID)
		}
		next := old.Clone().(*object.Node)
		next.Spec = spec
		tx := store.Begin(snapshot)
		tx.Update(next)
		if _, err = s.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return answer, err
		}
	}
	return nil, err
}

// elsewhere reports whether another node could take a node's tasks.
func elsewhere(s *store.Snapshot, node string) bool {
	for n := range s.Nodes.All() {
		if n.ID != node && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
			return true
		}
	}
	return false
}

// outOfService drains a node and records its availability in a label. If no other node
// can take the tasks, the node is not drained: the tasks would only be down for longer.
func outOfService(spec swarm.NodeSpec, elsewhere bool) (swarm.NodeSpec, bool) {
	if _, noted := spec.Labels[object.MaintenanceLabel]; noted || !elsewhere || spec.Availability == swarm.NodeAvailabilityDrain {
		return spec, false
	}
	spec.Labels = maps.Clone(spec.Labels)
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[object.MaintenanceLabel] = string(spec.Availability)
	spec.Availability = swarm.NodeAvailabilityDrain
	return spec, true
}

// backInService restores a node's recorded availability, unless a user has changed it
// since.
func backInService(spec swarm.NodeSpec) (swarm.NodeSpec, bool) {
	was, noted := spec.Labels[object.MaintenanceLabel]
	if !noted {
		return spec, false
	}
	spec.Labels = maps.Clone(spec.Labels)
	delete(spec.Labels, object.MaintenanceLabel)
	if spec.Availability == swarm.NodeAvailabilityDrain {
		spec.Availability = swarm.NodeAvailability(was)
	}
	return spec, true
}

// requestMaintenance sends the request to the managers, to this node itself first, until
// one accepts it.
func (n *node) requestMaintenance(ctx context.Context, m maintenance) (*maintenance, error) {
	info := n.membership.Info(ctx)
	if info.NodeID == "" {
		return &m, nil
	}
	request := func(f func(context.Context) (*maintenance, error)) (*maintenance, error) {
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return f(bounded)
	}
	answer, err := request(func(ctx context.Context) (*maintenance, error) {
		return n.answerMaintenance(ctx, pki.Node{ID: info.NodeID}, &m)
	})
	for _, p := range info.RemoteManagers {
		if err == nil || p.NodeID == info.NodeID {
			continue
		}
		answer, err = request(func(ctx context.Context) (*maintenance, error) {
			return control.Call[maintenance, maintenance](ctx, n.membership.Dialer(), wire.Peer{NodeID: p.NodeID, Addr: p.Addr}, "/maintenance", &m)
		})
	}
	return answer, err
}

// beginMaintenance has the node drained and returns when no task runs here any more.
func (n *node) beginMaintenance(ctx context.Context) error {
	answer, err := n.requestMaintenance(ctx, maintenance{Begin: true})
	if err != nil {
		return fmt.Errorf("drain the node: %w", err)
	}
	if !answer.Drained {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for {
		list, err := n.containers.List(ctx, false, false)
		if err != nil {
			return err
		}
		left := 0
		for _, c := range list {
			if c.Labels["com.docker.swarm.task.id"] != "" {
				left++
			}
		}
		if left == 0 {
			return nil
		}
		if wait(ctx, time.Second/4); ctx.Err() != nil {
			return fmt.Errorf("%d tasks are still here", left)
		}
	}
}

// endMaintenance informs the managers that the node is back, if it runs the OS image or
// under systemd, and so may have been drained for a restart.
func (n *node) endMaintenance(ctx context.Context) error {
	n.unit.running.Store(true)
	if n.system == nil && !n.unit.started {
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case <-n.membership.Settled():
	}
	for ctx.Err() == nil {
		err := n.membership.Healthy(ctx)
		if err == nil {
			_, err = n.requestMaintenance(ctx, maintenance{})
		}
		if err == nil || errdefs.IsNotFound(err) {
			return nil
		}
		n.logger.DebugContext(ctx, "could not inform the managers that the node is back", "err", err)
		wait(ctx, maintenanceRetry)
	}
	return nil
}
