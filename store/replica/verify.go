package replica

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// Raft queues 64 requests to confirm the leadership. While it waits for the disk,
// further ones block its heartbeats, so hundreds of reads could cost a busy leader
// its leadership. So concurrent reads share one request, and the next request is made
// when that one has its result.

// verifyTimeout limits one request. If voters have left since it was made, it may
// never get enough responses.
const verifyTimeout = 5 * time.Second

// sharedCall makes one call at a time, for all callers that came before it began.
type sharedCall struct {
	mu      sync.Mutex
	running bool    // guarded by mu, as is next
	next    *result // of the call that has not begun; nil if nobody waits for one
}

type result struct {
	done    chan struct{}
	outcome // set before done is closed
}

// do returns the result of a call that begins after do does. All callers pass the same
// function.
func (s *sharedCall) do(ctx context.Context, call func(context.Context) (uint64, error)) (uint64, error) {
	s.mu.Lock()
	if s.next == nil {
		s.next = &result{done: make(chan struct{})}
	}
	r := s.next
	if !s.running {
		s.running = true
		go s.callAll(context.WithoutCancel(ctx), call) // ends when nobody waits
	}
	s.mu.Unlock()
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (s *sharedCall) callAll(ctx context.Context, call func(context.Context) (uint64, error)) {
	for {
		runtime.Gosched() // callers that are ready can still join
		s.mu.Lock()
		r := s.next
		s.next, s.running = nil, r != nil
		s.mu.Unlock()
		if r == nil {
			return
		}
		once, cancel := context.WithTimeout(ctx, verifyTimeout)
		r.index, r.err = call(once)
		cancel()
		close(r.done)
	}
}

// stillLeads returns nil if this member led at some time during the call.
func (m *Member) stillLeads(ctx context.Context) error {
	_, err := m.verifications.do(ctx, func(ctx context.Context) (uint64, error) {
		_, err := await(ctx, m, m.raft.VerifyLeader)
		return 0, err
	})
	return err
}

// leadersIndex returns the result of the leader's ReadIndex. A follower's concurrent reads share
// one request, too.
func (m *Member) leadersIndex(ctx context.Context) (uint64, error) {
	return m.readIndexes.do(ctx, func(ctx context.Context) (uint64, error) {
		leader := m.Leader()
		if leader == "" || leader == m.cfg.NodeID {
			return 0, ErrNotSent
		}
		ctx, cancel := m.whileLeads(ctx, leader)
		defer cancel()
		return m.cfg.Forward.ReadIndex(ctx, leader)
	})
}
