package hostos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/volumes"
)

const (
	// drainTimeout limits how long a restart waits until the node's tasks have moved.
	drainTimeout = 40 * time.Second
	// addressTimeout limits the wait until its floating addresses have moved. No other node may be able to
	// hold them.
	addressTimeout = 5 * time.Second
	// requestTimeout limits one request to one manager.
	requestTimeout = 15 * time.Second
	// maintenanceRetry is the pause before the managers are informed again that the node
	// is back.
	maintenanceRetry = 5 * time.Second
	// maxConflicts limits how often a conflicting change of a node is repeated.
	maxConflicts = 20
)

// MaintenanceSwarm is the node's membership in its swarm.
type MaintenanceSwarm interface {
	Settled() <-chan struct{}
	Healthy(context.Context) error
	Info(context.Context) swarm.Info
	Store(context.Context) (store.Proposer, error)
	Dialer() *control.Dialer
}

// MaintenanceContainers lists the node's containers.
type MaintenanceContainers interface {
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
}

// Maintenance requests maintenance for this node. On a manager it also answers other nodes.
type Maintenance struct {
	Swarm      MaintenanceSwarm
	Containers MaintenanceContainers
	Volumes    MaintenanceVolumes
	// HasAddress reports whether the node holds a floating address. It may be nil.
	HasAddress func() bool
	// RebootMark is the path of a file that exists while the node has yet to end the maintenance of a reboot.
	RebootMark string
	Logger     *slog.Logger

	// mu is held during a request, so that the managers get them in order.
	mu sync.Mutex
	// begun is set once this process has asked for maintenance. Only the next one may end it.
	begun bool
}

// Route returns the route at which a manager takes the requests.
func (n *Maintenance) Route() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /maintenance", Handler: control.Handle(n.answerMaintenance)}
}

// maintenance is a node's request to a manager before and after it restarts, and the response.
type maintenance struct {
	// Begin is true to drain the node, false when it is back.
	Begin bool
	// Drained reports that the node is drained.
	Drained bool
}

// answerMaintenance drains the calling node or restores its availability.
func (n *Maintenance) answerMaintenance(ctx context.Context, from pki.Node, m *maintenance) (*maintenance, error) {
	s, err := n.Swarm.Store(ctx)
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
		if m.Begin && volumes.HandsOver(snapshot, from.ID) {
			spec, changed = inMaintenance(old.Spec) // its tasks have to stop for the last sync, also if it is drained already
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

// requestMaintenance sends the request to the managers.
func (n *Maintenance) requestMaintenance(ctx context.Context, m maintenance) (*maintenance, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.begun && !m.Begin {
		// The machine shuts down soon after the node has started, as after an upgrade. If the node now
		// said that it is back, its tasks would move away from their volumes.
		return &m, nil
	}
	return n.requestMaintenanceLocked(ctx, m)
}

// requestMaintenanceLocked also ends a maintenance that this process has begun. The caller holds mu.
func (n *Maintenance) requestMaintenanceLocked(ctx context.Context, m maintenance) (*maintenance, error) {
	n.begun = m.Begin
	if m.Begin {
		// If the shutdown is cancelled, the next process ends this maintenance. Without the mark, status says how to.
		_ = os.WriteFile(n.RebootMark, nil, 0o600)
	}
	answer, err := askManagers(ctx, n.Swarm, "/maintenance", &m, n.answerMaintenance)
	if !m.Begin && err == nil {
		_ = os.Remove(n.RebootMark) // it is in memory, so this fails only if it is gone
	}
	return answer, err
}

// askManagers sends a request to the managers until one accepts it, and first to this node itself, whose handler is own.
// The answer is zero if the node is in no swarm.
func askManagers[Q, A any](ctx context.Context, s MaintenanceSwarm, path string, q *Q, own func(context.Context, pki.Node, *Q) (*A, error)) (*A, error) {
	info := s.Info(ctx)
	if info.NodeID == "" {
		return new(A), nil
	}
	request := func(f func(context.Context) (*A, error)) (*A, error) {
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return f(bounded)
	}
	answer, err := request(func(ctx context.Context) (*A, error) { return own(ctx, pki.Node{ID: info.NodeID}, q) })
	for _, p := range info.RemoteManagers {
		if err == nil || p.NodeID == info.NodeID {
			continue
		}
		answer, err = request(func(ctx context.Context) (*A, error) {
			return control.Call[Q, A](ctx, s.Dialer(), wire.Peer{NodeID: p.NodeID, Addr: p.Addr}, path, q)
		})
	}
	return answer, err
}

// Begin drains the node before a restart. A failure is only logged, because the machine
// restarts in any case.
func (n *Maintenance) Begin(ctx context.Context) {
	if err := n.drain(ctx); err != nil {
		n.Logger.WarnContext(ctx, "could not drain the node; restarting although it may still run tasks", "err", err)
	}
}

func (n *Maintenance) hasAddress() bool { return n.HasAddress != nil && n.HasAddress() }

// awaitAddresses returns when the node's floating addresses have moved, or after addressTimeout.
func (n *Maintenance) awaitAddresses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	for n.hasAddress() && ctx.Err() == nil {
		_ = pace.Pause(ctx, time.Second/10) // the loop checks ctx
	}
}

// drain has the node drained and returns when no task runs here any more.
func (n *Maintenance) drain(ctx context.Context) error {
	answer, err := n.requestMaintenance(ctx, maintenance{Begin: true})
	if err != nil {
		return fmt.Errorf("drain the node: %w", err)
	}
	if !answer.Drained {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	n.awaitAddresses(ctx)
	for {
		list, err := n.Containers.List(ctx, false, false)
		if err != nil {
			return err
		}
		left := 0
		for _, c := range list {
			if labelspec.TaskOf(c.Labels, c.Names...) != "" {
				left++
			}
		}
		if left == 0 {
			return nil
		}
		if pace.Pause(ctx, time.Second/4) != nil {
			return fmt.Errorf("%d tasks are still on this node", left)
		}
	}
}

// End informs the managers that the node is back from a reboot. It retries until one has accepted that.
func (n *Maintenance) End(ctx context.Context) error {
	if _, err := os.Stat(n.RebootMark); errors.Is(err, fs.ErrNotExist) {
		// Only the process has restarted, as in an upgrade. Any maintenance is a user's, whose work is not done yet.
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case <-n.Swarm.Settled():
	}
	for ctx.Err() == nil {
		err := n.Swarm.Healthy(ctx)
		if err == nil {
			_, err = n.requestMaintenance(ctx, maintenance{})
		}
		if err == nil || errdefs.IsNotFound(err) {
			return nil
		}
		n.Logger.DebugContext(ctx, "could not inform the managers that the node is back", "err", err)
		_ = pace.Pause(ctx, maintenanceRetry) // the loop checks ctx
	}
	return nil
}
