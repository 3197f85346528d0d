package volumes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"skep/appliance/manager/loop"
	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// This file is the leader's control loop for swarm volumes. Each iteration, a pass, compares the volumes' records in
// the store with the nodes' inventories, the lists of their volume directories. It then either changes records, or
// starts requests to nodes: polls for inventories (polling.go), steps that work on the data (work.go), and background
// requests for failovers (background.go).
//
// A request can take hours, so each runs in its own goroutine. Its completion, a change in the store or a deadline
// starts the next pass.

// Config is what the loop needs.
type Config struct {
	Store  store.Proposer
	Nodes  volumerpc.Nodes
	Logger *slog.Logger
	// Listen receives the homes' lease heartbeats. Leads fails unless a quorum confirms, during the call, that this
	// manager is the leader. Both are used only for volumes with automatic failover.
	Listen lease.Listener
	Leads  func(context.Context) error
}

// controller is the state of the loop while this manager is the leader. Only the loop's goroutine uses its maps.
type controller struct {
	Config
	disks *disks
	// asking has the nodes whose inventories are being requested.
	asking map[string]bool
	// jobs has the steps that are running, and failed those that wait for another attempt.
	jobs   map[step]*job
	failed map[step]failure
	// paces has the timing of each step that is a quick sync.
	paces map[step]*quickPace
	// running has the background requests in progress, and results the last outcome of those that are still needed.
	running map[bgKey]bool
	results map[bgKey]bgResult
	// grantor renews the leases under which volumes with automatic failover run their tasks (leases.go). It listens
	// only while granting is set.
	grantor  *lease.Grantor
	granting bool

	wg sync.WaitGroup
	// ended receives a function from each goroutine that finishes. The loop calls it to record the result, so the maps
	// need no lock.
	ended chan func() error
}

// Run manages the swarm volumes until ctx is done or the store fails. While there are no volumes, it polls no node and
// sets no timer.
func Run(ctx context.Context, cfg Config) error {
	ctl := &controller{
		Config: cfg, disks: newDisks(), asking: map[string]bool{}, jobs: map[step]*job{}, failed: map[step]failure{},
		paces: map[step]*quickPace{}, running: map[bgKey]bool{}, results: map[bgKey]bgResult{}, ended: make(chan func() error),
	}
	ctl.grantor = lease.NewGrantor(ctl.leaseKey, cfg.Leads)
	ctl.disks.began = time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer ctl.wg.Wait()
	defer cancel()
	for {
		ch := ctl.Store.Since(0)
		next, err := ctl.runPass(ctx, ch.Snapshot)
		if err == nil {
			err = ctl.wait(ctx, ch, next)
		}
		if err != nil {
			return err
		}
	}
}

// runPass runs one pass, and returns when the next one is due. If the pass changes records, the next one follows at
// once. Requests to nodes start only when no record changes, so they are always based on committed state.
func (ctl *controller) runPass(ctx context.Context, s *store.Snapshot) (next time.Time, err error) {
	idle := s.Volumes.Len() == 0 && len(ctl.jobs) == 0 && len(ctl.paces) == 0 && !ctl.disks.anyLeases()
	if idle {
		clear(ctl.disks.inventories)
		clear(ctl.disks.unreliable)
		return next, nil
	}
	ctl.forgetAbsent(s.Nodes.Get)
	ctl.disks.noteFills(s.Volumes.All())
	ctl.serveLeases(ctx, s)
	p := newPass(s, ctl.disks, time.Now())
	p.results = ctl.results
	p.failovers.renewals = ctl.grantor
	p.failovers.newKey = func() []byte { return []byte(rand.Text()) }
	if tx := p.decide(); !tx.Empty() {
		if _, err := ctl.Store.Propose(ctx, tx); err != nil && !errors.Is(err, store.ErrSequence) {
			return next, fmt.Errorf("change volumes: %w", err)
		}
		return p.now, nil
	}
	for _, node := range p.pollsDue() {
		ctl.pollInventory(ctx, node)
	}
	ctl.runSteps(ctx, p)
	ctl.runQuickSyncs(ctx, p)
	ctl.runBgRequests(ctx, &p.failovers)
	return p.next, nil
}

// wait returns when there may be something to decide.
func (ctl *controller) wait(ctx context.Context, ch store.Changes, next time.Time) error {
	due := loop.At(next)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-due:
			return nil
		case take := <-ctl.ended:
			return take()
		case <-ch.Changed:
			if ch = ctl.Store.Since(ch.Snapshot.Index); affectsVolumes(ch) {
				return nil
			}
		}
	}
}

// affectsVolumes reports whether changes in the store can affect a decision. Most changes are to tasks. Those matter
// only if the task has volumes, or while a volume waits for tasks to stop or start, or for a node with free resources.
func affectsVolumes(ch store.Changes) bool {
	if ch.All || slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return k.Kind != object.KindTask }) {
		return true
	}
	for v := range ch.Snapshot.Volumes.All() {
		waitsForTasks := rules.Halted(v) || v.Origin != "" || v.Left != ""
		if waitsForTasks || v.MoveError != "" {
			return true
		}
	}
	return ch.Snapshot.Volumes.Len() > 0 && slices.ContainsFunc(ch.Keys, func(k store.Key) bool {
		t, ok := ch.Snapshot.Tasks.Get(k.ID)
		return ok && len(t.Volumes) > 0
	})
}

// spawn runs f in a new goroutine, and then runs the function that f returns in the loop's goroutine.
func (ctl *controller) spawn(ctx context.Context, f func() func() error) {
	ctl.wg.Go(func() {
		select {
		case ctl.ended <- f():
		case <-ctx.Done():
		}
	})
}

// apply writes the effect of a step into its record. It drops the effect if the record has another epoch or
// move by now.
func (ctl *controller) apply(ctx context.Context, s step, e effect) error {
	for {
		snap := ctl.Store.Snapshot()
		old, ok := snap.Volumes.Get(s.ref.ID)
		if !ok {
			return nil
		}
		// A deletion has the epoch of its directory, which need not be the record's.
		if s.action != drop && !isCurrent(old, s) {
			return nil
		}
		tx := effectOn(snap, old, e, time.Now())
		if tx.Empty() {
			return nil
		}
		if _, err := ctl.Store.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
		if err := loop.Wait(ctx, nil, time.Now()); err != nil {
			return err
		}
	}
}

// effectOn returns the transaction for an effect. If the effect abandons a move, the transaction abandons it for all
// volumes of that move.
func effectOn(s *store.Snapshot, old *object.Volume, e effect, now time.Time) *store.Tx {
	tx := store.Begin(s)
	v := object.Copy(old)
	e(v, now)
	// Clear the fields that the swarm's format level cannot store, so that they do not count as a change.
	object.Lower(v, s.Cluster().Level())
	if sameRecord(old, v) {
		return tx
	}
	tx.Update(v)
	if endsMove := old.Move != nil && v.Move == nil; !endsMove {
		return tx
	}
	for m := range s.Volumes.All() {
		sameMove := m.Move != nil && m.Move.ID == old.Move.ID
		if m != old && sameMove {
			m = object.Copy(m)
			rules.Abandon(m, "volume "+v.Name+": "+v.MoveError, now)
			object.Lower(m, s.Cluster().Level())
			tx.Update(m)
		}
	}
	return tx
}
