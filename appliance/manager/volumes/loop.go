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

// Config is what the loop needs.
type Config struct {
	Store  store.Proposer
	Nodes  volumerpc.Nodes
	Logger *slog.Logger
	// Listen receives the questions of homes for their leases. Leads fails unless a quorum confirms
	// during the call that this manager leads. Both are used only for volumes that fail over.
	Listen lease.Listener
	Leads  func(context.Context) error
}

// keeper is the state of the loop during one term. Only the loop's goroutine uses its maps.
type keeper struct {
	Config
	disks *disks
	// asking has the nodes whose inventories are being requested.
	asking map[string]bool
	// jobs has the steps that are running, and failed those that wait for another attempt.
	jobs   map[step]*job
	failed map[step]failure
	// running has the errands that are running, and results how those that are still due last ended.
	running map[errandKey]bool
	results map[errandKey]result
	// grantor listens only while granting is set.
	grantor  *lease.Grantor
	granting bool

	wg sync.WaitGroup
	// ended receives a function from each goroutine that ends. The loop calls it to take over the result.
	ended chan func() error
}

// Run looks after the swarm's volumes until ctx ends or the store fails. While there are none,
// it asks no node and sets no timer.
func Run(ctx context.Context, cfg Config) error {
	k := &keeper{
		Config: cfg, disks: newDisks(), asking: map[string]bool{}, jobs: map[step]*job{}, failed: map[step]failure{},
		running: map[errandKey]bool{}, results: map[errandKey]result{}, ended: make(chan func() error),
	}
	k.grantor = lease.NewGrantor(k.leaseKey, cfg.Leads)
	k.disks.began = time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer k.wg.Wait()
	defer cancel()
	for {
		ch := k.Store.Since(0)
		next, err := k.turn(ctx, ch.Snapshot)
		if err == nil {
			err = k.wait(ctx, ch, next)
		}
		if err != nil {
			return err
		}
	}
}

// turn decides once. It either changes records, which makes the loop turn again, or begins steps.
func (k *keeper) turn(ctx context.Context, s *store.Snapshot) (next time.Time, err error) {
	idle := s.Volumes.Len() == 0 && len(k.jobs) == 0 && !k.disks.anyLeases()
	if idle {
		clear(k.disks.surveys)
		clear(k.disks.unsure)
		return next, nil
	}
	k.forgetAbsent(s.Nodes.Get)
	k.grant(ctx, s)
	r := newRound(s, k.disks, time.Now())
	r.results = k.results
	r.guardian.promises = k.grantor
	r.guardian.newKey = func() []byte { return []byte(rand.Text()) }
	if tx := r.decide(); !tx.Empty() {
		if _, err := k.Store.Propose(ctx, tx); err != nil && !errors.Is(err, store.ErrSequence) {
			return next, fmt.Errorf("change volumes: %w", err)
		}
		return r.now, nil
	}
	for _, node := range r.surveysDue() {
		k.survey(ctx, node)
	}
	k.work(ctx, r)
	k.runErrands(ctx, &r.guardian)
	return r.next, nil
}

// wait returns when there may be something to decide.
func (k *keeper) wait(ctx context.Context, ch store.Changes, next time.Time) error {
	due := loop.At(next)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-due:
			return nil
		case take := <-k.ended:
			return take()
		case <-ch.Changed:
			if ch = k.Store.Since(ch.Snapshot.Index); matters(ch) {
				return nil
			}
		}
	}
}

// matters reports whether changes can affect a decision. Most changes are of tasks, which count
// only if they have volumes, or while a volume waits for them to stop, or for a node with resources.
func matters(ch store.Changes) bool {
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

// spawn runs f in a goroutine, and what f returns in the loop's.
func (k *keeper) spawn(ctx context.Context, f func() func() error) {
	k.wg.Go(func() {
		select {
		case k.ended <- f():
		case <-ctx.Done():
		}
	})
}

// apply writes the effect of a step into its record. It drops the effect if the record has another epoch or
// move by now.
func (k *keeper) apply(ctx context.Context, s step, e effect) error {
	for {
		snap := k.Store.Snapshot()
		old, ok := snap.Volumes.Get(s.ref.ID)
		if !ok {
			return nil
		}
		// A deletion has the epoch of its directory, which need not be the record's.
		if s.action != drop && !current(old, s) {
			return nil
		}
		tx := effectOn(snap, old, e, time.Now())
		if tx.Empty() {
			return nil
		}
		if _, err := k.Store.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
		if err := loop.Wait(ctx, nil, time.Now()); err != nil {
			return err
		}
	}
}

// effectOn returns the transaction for an effect. One that ends a move ends it for all its volumes.
func effectOn(s *store.Snapshot, old *object.Volume, e effect, now time.Time) *store.Tx {
	tx := store.Begin(s)
	v := object.Copy(old)
	e(v, now)
	object.Lower(v, s.Cluster().Level())
	if same(old, v) {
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
