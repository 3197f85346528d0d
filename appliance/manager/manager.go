package manager

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/manager/addresses"
	"skep/appliance/manager/allocator"
	"skep/appliance/manager/anonymous"
	"skep/appliance/manager/dispatcher"
	"skep/appliance/manager/enforcer"
	"skep/appliance/manager/keys"
	"skep/appliance/manager/orchestrator"
	"skep/appliance/manager/reaper"
	"skep/appliance/manager/rebalancer"
	"skep/appliance/manager/roles"
	"skep/appliance/manager/scheduler"
	"skep/appliance/wire"
	"skep/net/presence"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// Config is what a manager needs; all from Replica on may be nil.
type Config struct {
	Store  store.Proposer
	NodeID string // of this manager
	Logger *slog.Logger
	// Replica is the Raft group whose members this manager manages while it leads;
	// nil in tests that have none.
	Replica roles.Replica
	// Reads is the throttle of the control port: see [dispatcher.Config].
	Reads wire.Throttle
	// ImageInventory receives the image inventories of nodes: see [dispatcher.Config].
	ImageInventory func(node string, h *wire.ImageInventory)
	// Scheduled takes the durations of the scheduler's plans: see [scheduler.Run].
	Scheduled func(time.Duration)
	// Ask asks nodes without a session whether their containers run: see [dispatcher.Config].
	Ask func(context.Context, []presence.Question) map[string]presence.Answer
	// Outage reports whether the swarm was long without a leader: see [dispatcher.Config].
	Outage func() bool
	// Subnets asks a node for the subnets of its network cards: see [addresses.Config].
	Subnets addresses.Survey
	// Routed returns the subnets that new networks avoid.
	Routed allocator.Routed
	// RollBack writes the rollback of a failed update.
	RollBack orchestrator.RollBack
	// Leads confirms with a quorum that this manager still leads.
	Leads func(context.Context) error
	// Loops are those of the node's other parts and of its features.
	Loops []Loop
}

// Manager is one manager of the swarm.
type Manager struct {
	// Dispatcher has the sessions and streams of the nodes.
	Dispatcher *dispatcher.Dispatcher

	cfg       Config
	suspicion chan struct{} // size 1: gossip has changed its mind about a node
}

// New returns a manager that does not lead yet.
func New(cfg Config) *Manager {
	return &Manager{
		cfg: cfg, suspicion: make(chan struct{}, 1),
		Dispatcher: dispatcher.New(dispatcher.Config{
			Store: cfg.Store, Logger: cfg.Logger, Reads: cfg.Reads, ImageInventory: cfg.ImageInventory, Ask: cfg.Ask, Outage: cfg.Outage,
		}),
	}
}

// Run is one term of leadership. It returns when ctx ends or a loop fails, and
// may be called again.
func (m *Manager) Run(ctx context.Context) error {
	if err := m.repair(ctx); err != nil {
		return fmt.Errorf("start as leader: %w", err)
	}
	if err := m.migrate(ctx); err != nil {
		return fmt.Errorf("start as leader: %w", err)
	}
	loops := []Loop{
		OnStore("orchestrator", func(ctx context.Context, s store.Proposer) error { return orchestrator.Run(ctx, s, m.cfg.RollBack) }),
		OnStore("allocator", func(ctx context.Context, s store.Proposer) error { return allocator.Run(ctx, s, m.cfg.Routed) }),
		OnStore("scheduler", func(ctx context.Context, s store.Proposer) error { return scheduler.Run(ctx, s, m.cfg.Scheduled) }),
		OnStore("enforcer", enforcer.Run),
		OnStore("anonymous volumes", anonymous.Run),
		OnStore("reaper", reaper.Run),
		OnStore("rebalancer", rebalancer.Run),
		OnStore("format level", func(ctx context.Context, s store.Proposer) error {
			return RaiseLevel(ctx, s, object.CurrentFormat, m.cfg.Logger)
		}),
		OnStore("keys", func(ctx context.Context, s store.Proposer) error {
			return keys.Run(ctx, s, m.Dispatcher.HaveKeys, m.Dispatcher.HaveIPsecKeys)
		}),
		OnStore("dispatcher", func(ctx context.Context, _ store.Proposer) error { return m.Dispatcher.Run(ctx) }),
	}
	if m.cfg.Replica != nil {
		loops = append(loops, OnStore("roles", m.roles))
	}
	if m.cfg.Subnets != nil {
		loops = append(loops, OnStore("floating addresses", m.addresses).ActingOutside())
	}
	loops = append(loops, m.cfg.Loops...)
	if m.cfg.Store.Snapshot().Rehearsal() {
		loops = slices.DeleteFunc(loops, func(l Loop) bool { return l.ActsOutside })
	}
	term := Term{Store: m.cfg.Store, Dispatcher: m.Dispatcher, Leads: m.cfg.Leads, Logger: m.cfg.Logger}
	g, gctx := errgroup.WithContext(ctx)
	for _, l := range loops {
		g.Go(func() error {
			if err := l.Run(gctx, term); err != nil {
				return fmt.Errorf("%s: %w", l.Name, err)
			}
			return nil
		})
	}
	err := g.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (m *Manager) roles(ctx context.Context, s store.Proposer) error {
	return roles.Run(ctx, roles.Config{
		Store: s, NodeID: m.cfg.NodeID, Replica: m.cfg.Replica, Generation: m.Dispatcher.Generation, Logger: m.cfg.Logger,
	})
}

func (m *Manager) addresses(ctx context.Context, s store.Proposer) error {
	return addresses.Run(ctx, addresses.Config{
		Store: s, Subnets: m.cfg.Subnets, Contact: m.Dispatcher.Contact, Suspicion: m.suspicion, Away: m.Dispatcher.Away, Logger: m.cfg.Logger,
	})
}

// Suspect notes whether gossip takes a node for dead.
func (m *Manager) Suspect(node string, dead bool) {
	m.Dispatcher.Suspect(node, dead)
	pace.Signal(m.suspicion)
}

// repair creates the leader's own node in the store if it is missing: the loops rely
// on it.
func (m *Manager) repair(ctx context.Context) error {
	for {
		snap := m.cfg.Store.Snapshot()
		if _, ok := snap.Nodes.Get(m.cfg.NodeID); ok {
			return nil
		}
		n := &object.Node{CertRole: swarm.NodeRoleManager}
		n.ID = m.cfg.NodeID
		n.Spec.Role, n.Spec.Availability = swarm.NodeRoleManager, swarm.NodeAvailabilityActive
		n.Status.State = swarm.NodeStateUnknown
		tx := store.Begin(snap)
		tx.Create(n)
		if _, err := m.cfg.Store.Propose(ctx, tx); err != nil && !errdefs.IsAlreadyExists(err) {
			return fmt.Errorf("make this node part of the swarm: %w", err)
		}
	}
}
