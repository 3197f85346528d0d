package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/errkind"
)

// requestTimeout limits a proposal or a read.
const requestTimeout = 20 * time.Second

// retryPause is the pause before a member looks for the leader again, if it does
// not hear of another one before.
const retryPause = 25 * time.Millisecond

// ErrUnknownOutcome is returned if a change may have been made, or may still be
// made.
var ErrUnknownOutcome = errors.New("it is unknown whether the change was applied")

// NoLeader returns the error for requests that need a leader while there is none.
func NoLeader() error {
	return errkind.Errorf(errdefs.ErrUnavailable, "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.")
}

func shuttingDown() error {
	return errkind.Errorf(errdefs.ErrUnavailable, "the manager is shutting down")
}

// Propose implements store.Proposer.
func (m *Member) Propose(ctx context.Context, tx *store.Tx) (uint64, error) {
	if tx.Empty() {
		return m.Snapshot().Index, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	command, err := tx.Encode(time.Now())
	if err != nil {
		return 0, err
	}
	if !m.enter() {
		return 0, shuttingDown()
	}
	defer m.calls.Done()
	applied, forget := m.outcomes.expect(command)
	defer forget()
	index, err := m.onLeader(ctx, false,
		func() (uint64, error) { return m.apply(ctx, command) },
		func(ctx context.Context, leader string) (uint64, error) {
			return m.cfg.Forward.Propose(ctx, leader, command)
		})
	if errors.Is(err, errLost) || errors.Is(err, ErrUnknownOutcome) {
		index, err = m.settle(ctx, applied, err)
	}
	if err != nil {
		if errors.Is(err, errLost) {
			err = fmt.Errorf("propose change: %w: %w", ErrUnknownOutcome, err)
		}
		return 0, err
	}
	// The change is made. If this member shuts down before it has applied it, for
	// example because it demoted itself, that is still a success.
	if err := m.reach(ctx, index); err != nil && !errors.Is(err, errShutdown) {
		return 0, fmt.Errorf("wait for the change to be applied on this manager: %w: %w", ErrUnknownOutcome, err)
	}
	return index, nil
}

// Read returns the state with every change that was acknowledged before the call.
func (m *Member) Read(ctx context.Context) (*store.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if !m.enter() {
		return nil, shuttingDown()
	}
	defer m.calls.Done()
	index, err := m.onLeader(ctx, true,
		func() (uint64, error) { return m.verify(ctx) },
		func(ctx context.Context, _ string) (uint64, error) { return m.leadersIndex(ctx) })
	if err == nil {
		err = m.reach(ctx, index)
	}
	if errors.Is(err, errLost) || errors.Is(err, ErrUnknownOutcome) || ctx.Err() != nil {
		return nil, NoLeader() // a read has no outcome that could be unknown
	}
	if err != nil {
		return nil, err
	}
	return m.Snapshot(), nil
}

// Accept makes the changes of a command that another member has forwarded.
func (m *Member) Accept(ctx context.Context, command []byte) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// A command in the log that a member cannot apply stops that member.
	if err := store.Check(command); err != nil {
		return 0, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	if !m.enter() {
		return 0, ErrNotLeader
	}
	defer m.calls.Done()
	index, err := m.apply(ctx, command)
	m.peers.notices.need(index)
	return index, err
}

// ReadIndex returns the index that another member must reach to have every change
// that was acknowledged before the call.
func (m *Member) ReadIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if !m.enter() {
		return 0, ErrNotLeader
	}
	defer m.calls.Done()
	index, err := m.verify(ctx)
	m.peers.notices.need(index)
	return index, err
}

// errLost is returned if there was no reply to a request.
var errLost = errors.New("no response from the leader")

// onLeader runs a request on the leader: by here if that is this member, else by
// there. It repeats the request if certainly nothing was done, and also after a
// lost reply if again is set, which is for requests that change nothing.
func (m *Member) onLeader(ctx context.Context, again bool, here func() (uint64, error), there func(ctx context.Context, leader string) (uint64, error)) (uint64, error) {
	for {
		leader, changed, err := m.awaitLeader(ctx)
		if err != nil {
			return 0, err
		}
		var index uint64
		switch {
		case leader == m.cfg.NodeID:
			index, err = here()
		case m.cfg.Forward == nil:
			return 0, NoLeader()
		default:
			tctx, cancel := m.whileLeads(ctx, leader)
			index, err = there(tctx, leader)
			cancel()
			if _, answered := errors.AsType[*remoteError](err); err != nil && !answered && !errors.Is(err, ErrNotSent) {
				err = fmt.Errorf("%w: %w", errLost, err)
			}
		}
		retry := errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNotSent) || again && errors.Is(err, errLost)
		if !retry {
			return index, err
		}
		select {
		case <-changed:
		case <-time.After(retryPause):
		case <-ctx.Done():
			return 0, NoLeader()
		case <-m.over:
			return 0, shuttingDown()
		}
	}
}

// whileLeads returns a context that ends when another member leads, so that a
// request does not wait for a former leader.
func (m *Member) whileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() { // until cancel
		for ctx.Err() == nil {
			changed := m.LeaderChanged()
			if now := m.Leader(); now != "" && now != leader {
				cancel()
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}

// apply makes the changes of a command, if this member leads.
func (m *Member) apply(ctx context.Context, command []byte) (uint64, error) {
	if !m.running() {
		return 0, ErrNotLeader
	}
	// Only the leader's own disk counts.
	if m.raft.State() == raft.Leader {
		if err := m.admit(ctx, command); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	f, err := await(ctx, m, func() raft.ApplyFuture { return m.raft.Apply(command, requestTimeout) })
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrRaftShutdown) && f.Index() != 0: // the command is in the log
		return 0, fmt.Errorf("propose change: %w: %w", ErrUnknownOutcome, err)
	default:
		if refusal := refused(err); refusal != nil {
			return 0, refusal
		}
		return 0, fmt.Errorf("propose change: %w: %w", ErrUnknownOutcome, err)
	}
	if m.cfg.Committed != nil {
		m.cfg.Committed(time.Since(began))
	}
	if err, ok := f.Response().(error); ok {
		return 0, err
	}
	return f.Index(), nil
}

// refused returns the error for a request that Raft certainly did not carry out,
// or nil if it may have.
func refused(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrNotLeader
	case errors.Is(err, raft.ErrRaftShutdown):
		return shuttingDown()
	default:
		return nil
	}
}

// verify returns an index at which the state has every change that was
// acknowledged before the call. The leader has applied all changes that it or
// former leaders acknowledged, so it only needs to confirm that it still leads.
func (m *Member) verify(ctx context.Context) (uint64, error) {
	if !m.Leading() {
		return 0, ErrNotLeader
	}
	if err := m.stillLeads(ctx); err != nil {
		return 0, ErrNotLeader
	}
	if !m.Leading() {
		return 0, ErrNotLeader
	}
	return m.Snapshot().Index, nil
}

// reach waits until this member's own state has reached index.
func (m *Member) reach(ctx context.Context, index uint64) error {
	for {
		changed := m.Changed()
		if m.Snapshot().Index >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.over:
			return errShutdown
		}
	}
}

// await returns Raft's response to a request, or the error of ctx if that ends
// first. Raft's own timeouts only cover the time until it accepts a request, and
// it does not even accept one while its disk hangs.
func await[F raft.Future](ctx context.Context, m *Member, call func() F) (F, error) {
	type answer struct {
		future F
		err    error
	}
	done := make(chan answer, 1)
	go func() { // ends with the future
		f := call()
		done <- answer{f, f.Error()}
	}()
	var none F
	select {
	case a := <-done:
		return a.future, a.err
	case <-ctx.Done():
		return none, ctx.Err()
	case <-m.over: // Raft may have dropped the request
		return none, errShutdown
	}
}
