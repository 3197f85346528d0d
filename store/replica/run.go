package replica

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/pace"
)

// Run takes part in the group until ctx ends, and then returns nil, or until the
// member fails. While this member leads, it runs lead; the ctx of lead ends with
// the leadership. If lead returns an error, the leadership is transferred. If no
// other member can take it, lead is called again after a pause.
func (m *Member) Run(ctx context.Context, lead func(ctx context.Context) error) error {
	defer close(m.over)
	notify := make(chan bool, 8) // read without delay, because Raft waits for it
	if err := m.start(notify); err != nil {
		select {
		case reason := <-m.failed: // it has more detail than Raft's error
			err = errors.Join(reason, err)
		default:
		}
		return errors.Join(err, m.peers.Close(), m.Close())
	}
	// The content does not matter, only that something changed: so it may be full.
	observed := make(chan raft.Observation, 1)
	obs := raft.NewObserver(observed, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	m.raft.RegisterObserver(obs)
	defer m.raft.DeregisterObserver(obs)
	m.observe()

	var (
		wg      sync.WaitGroup
		cancel  = func(error) {} // of the leadership
		before  = make(chan struct{})
		elected bool
		err     error
	)
	close(before)
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
			continue
		case err = <-m.failed:
			continue
		case <-observed:
			m.observe()
			continue
		case elected = <-notify:
		case <-m.stallsChanged:
			// Raft cannot step down while it waits for the disk. The session ends
			// without it, so that the nodes look for the new leader.
		}
		m.observe()
		cancel(errLostLeadership)
		m.leading.Store(false)
		if elected && !m.Stalled() {
			m.peers.forget()
			var lctx context.Context
			lctx, cancel = context.WithCancelCause(ctx)
			last, done := before, make(chan struct{})
			before = done
			wg.Go(func() {
				defer close(done)
				<-last // one at a time
				m.session(lctx, lead)
			})
		}
	}
	cancel(errShutdown)
	m.leading.Store(false)
	ended := make(chan struct{})
	go func() { wg.Wait(); close(ended) }() // awaited below, unless it hangs in the disk
	if err == nil {
		<-ended
	} else {
		within(ended, stopTimeout)
	}
	return m.stop(context.WithoutCancel(ctx), err)
}

var (
	errLostLeadership = errors.New("lost leadership")
	errShutdown       = errors.New("shut down")
)

// session runs for the time of one leadership.
func (m *Member) session(ctx context.Context, lead func(context.Context) error) {
	log := m.cfg.Logger
	if err := m.begin(ctx); err != nil {
		log.InfoContext(ctx, "lost leadership before it took effect", "err", err)
		return
	}
	m.leading.Store(true)
	if ctx.Err() != nil {
		m.leading.Store(false) // lost just before Store
		return
	}
	m.setReady()
	log.InfoContext(ctx, "became the leader")
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.watchGroup(ctx) })
	defer func() {
		log.InfoContext(context.WithoutCancel(ctx), "stopped being the leader", "cause", context.Cause(ctx))
	}()
	backoff := pace.Backoff{First: time.Second, Max: 30 * time.Second}
	for ctx.Err() == nil {
		var err error
		if lead != nil {
			err = lead(context.WithValue(ctx, dutyKey{}, true))
		} else {
			<-ctx.Done()
		}
		if ctx.Err() != nil {
			return
		}
		delay := backoff.Next()
		log.ErrorContext(ctx, "leading failed", "err", err, "retry", delay)
		if !m.alone() && m.Transfer(ctx, "") == nil {
			<-ctx.Done()
			return
		}
		_ = pace.Pause(ctx, delay) // the loop notices the end of ctx
	}
}

const (
	// stopTimeout limits how long a failed member waits for Raft, which may hang
	// in the disk.
	stopTimeout = 2 * time.Second
	// leaveTimeout limits the shutdown of a member that did not fail.
	leaveTimeout = 30 * time.Second
)

// ErrHangs is returned if an orderly shutdown is not possible, because Raft waits
// for a disk or a connection. Acknowledged changes are on the disk nevertheless.
var ErrHangs = errors.New("stop raft: timed out")

func (m *Member) stop(ctx context.Context, failed error) error {
	m.mu.Lock()
	m.closing = true
	m.mu.Unlock()
	down := make(chan error, 1)
	// The goroutine outlives a member whose disk hangs: the process is about to end.
	go func() {
		if failed == nil {
			m.leave(ctx)
		}
		down <- m.raft.Shutdown().Error()
	}()
	timer := time.NewTimer(leaveTimeout)
	defer timer.Stop()
	if failed != nil {
		timer.Reset(stopTimeout)
	}
	// In the other cases the file cannot be closed, either.
	select {
	case err := <-down:
		return errors.Join(failed, err, m.Close())
	case later := <-m.failed:
		return later
	case <-timer.C:
		return cmp.Or(failed, ErrHangs)
	}
}

// leave prepares an orderly shutdown.
func (m *Member) leave(ctx context.Context) {
	m.drain()
	if m.raft.State() == raft.Leader && !m.alone() {
		if err := m.transfer(ctx, ""); err != nil {
			m.cfg.Logger.WarnContext(ctx, "could not transfer leadership before shutting down", "err", err)
		}
	}
	// With a snapshot, the next start has less to replay.
	if err := m.save(); err != nil {
		m.cfg.Logger.WarnContext(ctx, "could not write a Raft snapshot before shutting down", "err", err)
	}
}

// drain waits for the requests in progress, for a limited time.
func (m *Member) drain() {
	done := make(chan struct{})
	go func() { m.calls.Wait(); close(done) }() // ends with the calls, which have deadlines
	select {
	case <-done:
	case <-time.After(stopTimeout):
	}
}

// enter registers a request to Raft. It returns false if the member is shutting
// down.
func (m *Member) enter() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closing {
		m.calls.Add(1)
	}
	return !m.closing
}
