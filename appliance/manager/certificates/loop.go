// Package certificates gets and renews the certificates of the proxy's routes: by ACME with the
// challenges HTTP-01 and DNS-01, or from the swarm's internal CA.
//
// Only the leader talks to the CA. Every request that counts against the CA's rate limits is recorded in the store
// before it is sent, so a new leader continues its predecessor's order and stays within the same limits.
// A failure that does not count against them, such as a wrong DNS record, is retried by a timer in memory
// and is written only when its text changes.
//
// Each host has its own certificate and its own attempts. No failure ends the leader's term.
package certificates

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"skep/appliance/manager/loop"
	"skep/pki/dns01"
	"skep/store"
	"skep/store/httproute"
	"skep/store/httproute/dnsjob"
	"skep/store/object"
)

const (
	// recheck is how soon a failure that cost nothing at the authority is tried again.
	recheck = 15 * time.Second
	// patience is how long the proxies may take to confirm a challenge.
	patience = 10 * time.Second
	// longestWait bounds a timer, because timers don't follow a clock that is set.
	longestWait = time.Minute
	// batch is the most records that one transaction writes.
	batch = 64
)

// Config is what [Run] needs.
type Config struct {
	Store store.Proposer
	// Unconfirmed returns the nodes whose proxies don't follow a version of the store yet. ok is
	// false while that is not known.
	Unconfirmed func(version uint64) (nodes []string, ok bool)
	Logger      *slog.Logger

	// Tests replace these.
	resolver          *net.Resolver
	dns               dns01.Resolver
	recheck, patience time.Duration
	propagation       time.Duration
}

// keeper is the loop's state in one term. Its maps belong to the goroutine of Run.
type keeper struct {
	Config
	needs    []httproute.Need
	settings *object.Proxy // those that the running jobs began with
	memory   map[string]*memory
	cancels  map[string]context.CancelFunc
	ended    chan *job
	jobs     sync.WaitGroup
	swept    time.Time // when old jobs of DNS commands were last removed
	// registering lets one job at a time change the account.
	registering sync.Mutex
}

// Run keeps the certificates until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	if cfg.recheck == 0 {
		cfg.recheck, cfg.patience = recheck, patience
		cfg.propagation = propagation
	}
	k := &keeper{Config: cfg, memory: map[string]*memory{}, cancels: map[string]context.CancelFunc{}, ended: make(chan *job, parallel)}
	defer k.jobs.Wait()
	var after uint64
	var next time.Time
	for woken := false; ctx.Err() == nil; {
		ch := k.Store.Since(after)
		if k.follow(ch) || woken {
			next = k.round(ctx, ch.Snapshot)
		}
		after = ch.Snapshot.Index
		if k.settings == nil {
			after = 0 // which needs no list of changes
		}
		woken = k.wait(ctx, ch.Changed, next)
	}
	return ctx.Err()
}

// follow takes in changes, and reports whether any of them concerns certificates.
func (k *keeper) follow(ch store.Changes) bool {
	was := k.settings
	k.settings = httproute.Proxy(ch.Snapshot)
	if was == nil && k.settings == nil {
		return false
	}
	changed := func(kind object.Kind) bool {
		return ch.All || slices.ContainsFunc(ch.Keys, func(key store.Key) bool { return key.Kind == kind })
	}
	if was == k.settings && !changed(object.KindService) {
		return changed(object.KindCertificate)
	}
	neededBefore := k.needs
	k.needs = httproute.Needs(ch.Snapshot)
	anew := !sameSettings(was, k.settings)
	for id, m := range k.memory {
		if dropped := needed(neededBefore, id) && !needed(k.needs, id); !anew && !dropped {
			continue
		}
		if m.busy {
			k.cancels[id]()
		}
		m.retry, m.failures = time.Time{}, 0
	}
	return true
}

// sameSettings reports whether an attempt would go the same way with both.
func sameSettings(a, b *object.Proxy) bool {
	return a != nil && b != nil && a.Directory == b.Directory && a.Email == b.Email &&
		a.NoSelfCheck == b.NoSelfCheck && slices.Equal(a.Roots, b.Roots) &&
		reflect.DeepEqual(a.External, b.External) && reflect.DeepEqual(a.DNS, b.DNS)
}

// round carries out one plan, and returns when to make the next.
func (k *keeper) round(ctx context.Context, snap *store.Snapshot) time.Time {
	if k.settings == nil {
		return time.Time{}
	}
	now := time.Now()
	p := decide(snap, k.needs, k.memory, now)
	for _, w := range p.work {
		k.start(ctx, w)
	}
	err := k.write(ctx, snap, &p, now)
	if err == nil && now.Sub(k.swept).Abs() >= longestWait {
		k.swept = now
		err = dnsjob.Sweep(ctx, k.Store, now)
	}
	if err != nil && !errors.Is(err, store.ErrSequence) && ctx.Err() == nil {
		k.Logger.WarnContext(ctx, "cannot store certificates", "error", err)
		_ = loop.Wait(ctx, nil, now.Add(k.recheck)) // Run sees the end of ctx
		return now
	}
	return loop.Earliest(p.next, now.Add(longestWait))
}

// write stores a batch of what needs no request to an authority. That wakes the loop for the next.
func (k *keeper) write(ctx context.Context, snap *store.Snapshot, p *plan, now time.Time) error {
	tx := store.Begin(snap)
	if p.found {
		settings := k.settings.Clone().(*object.Proxy)
		settings.Authority = newAuthority()
		tx.Update(settings)
	}
	for _, c := range p.sign[:min(batch, len(p.sign))] {
		signed := sign(k.settings.Authority, c, now)
		if signed.Error == "" || signed.Error != c.Error || c.Asked != 0 {
			tx.Update(signed)
		}
	}
	for _, c := range p.share[:min(batch, len(p.share))] {
		tx.Update(c)
	}
	for _, n := range p.create[:min(batch, len(p.create))] {
		tx.Create(&object.Certificate{ID: n.ID, Host: n.Host, Mode: string(n.Mode)})
	}
	for _, c := range p.remove[:min(batch, len(p.remove))] {
		tx.Delete(c)
		delete(k.memory, c.ID)
	}
	if tx.Empty() {
		return nil
	}
	_, err := k.Store.Propose(ctx, tx)
	return err
}

func (k *keeper) start(ctx context.Context, w work) {
	if k.memory[w.id] == nil {
		k.memory[w.id] = new(memory)
	}
	m := k.memory[w.id]
	j := &job{work: w, keeper: k, settings: k.settings, memory: *m}
	m.busy = true
	ctx, k.cancels[w.id] = context.WithCancel(ctx)
	k.jobs.Go(func() {
		j.run(ctx)
		k.ended <- j
	})
}

// wait returns at the next change of the store, or with true when a job has ended or next has come.
func (k *keeper) wait(ctx context.Context, changed <-chan struct{}, next time.Time) bool {
	due := loop.At(next)
	select {
	case j := <-k.ended:
		k.cancels[j.id]()
		delete(k.cancels, j.id)
		*k.memory[j.id] = j.memory
		return true
	case <-due:
		return true
	case <-changed:
	case <-ctx.Done():
	}
	return !next.IsZero() && !time.Now().Before(next)
}
