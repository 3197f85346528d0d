package users

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/pace"
	"skep/store/tunnel"
)

// This file keeps a node's view of the swarm's users current. One goroutine, Run, sends all questions to the leader.
// A request that needs a fresh answer notes that in the shared state, wakes Run, and waits (await), so concurrent
// requests share one question. The node also asks when it learns that the view's stamp, a hash of its content, has
// changed.
//
// On a manager, the loop also copies the users and settings that only this node has into the swarm's state (offer).

const (
	// askTimeout limits one question to the leader, and one takeover.
	askTimeout = 3 * time.Second
	// lookInterval is the time between two looks at the membership. While a request waits for the
	// leader, it is retryInterval.
	lookInterval, retryInterval = time.Second, 100 * time.Millisecond
)

// Run keeps the node's view current until ctx ends. It asks the leader only when a request needs
// that, or when the view has changed. It has no timer while the view has no stamp.
func (a *Access) Run(ctx context.Context) error {
	m := *a.member.Load()
	for {
		var due <-chan time.Time
		if pause := a.look(ctx, m); pause > 0 {
			due = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.wake:
		case <-due:
		}
	}
}

// look is one pass of Run. It asks the leader for the view if that is needed, and on a manager stores the
// local settings and users in the swarm. It returns the time until the next pass, or 0 if no timer is needed.
func (a *Access) look(ctx context.Context, m Membership) time.Duration {
	swarm := a.followSwarm(ctx, m)
	state, err := m.Replica()
	isManager := err == nil && state.Cluster() != nil
	if isManager {
		// Revocations are never taken back, so those in the local replica are valid even without a leader.
		_ = a.cfg.Revoked.Add(state.Cluster().Revoked) // if they cannot be saved, the next pass tries again
	}
	// A replica may be behind, so its other changes are only a reason to ask.
	isOutdated := isManager && Stamp(state, m.NodeID()) != a.current().View.Stamp
	s := a.current()
	_, reachable := m.Session()
	isWanted := swarm != "" && s.wanted.After(s.confirmed)
	isAwaited := isWanted && time.Now().Before(s.awaited)
	// While a request waits for the answer, we ask even without a session. Other questions wait for one.
	needsView := isWanted || isOutdated
	asksInSession := reachable && (needsView || len(a.untoldUses()) > 0)
	if isAwaited || asksInSession {
		if err = a.ask(ctx, m, swarm); err != nil && isAwaited {
			return retryInterval
		}
	}
	s = a.current()
	hasView := s.View.Stamp != ""
	if isManager && reachable && hasView {
		a.offer(ctx, m, state)
	}
	// An empty edit retries a record that could not be enforced or saved.
	settled := a.change(ctx, func(*record) {})
	hasWorkLeft := isOutdated || !settled
	if hasView || hasWorkLeft {
		return lookInterval
	}
	return 0
}

// question has no stamp if the node is a worker with new public addresses, so that it gets a certificate for them.
func (a *Access) question() *Question {
	s := a.current()
	q := &Question{Stamp: s.View.Stamp}
	if isManager := s.View.ServerCA != ""; isManager {
		return q
	}
	for _, a := range machineAddresses() {
		if tunnel.IsPublic(a) {
			q.Addresses = append(q.Addresses, a.String())
		}
	}
	if s.View.Cert != "" && !slices.Equal(q.Addresses, s.claimed) {
		q.Stamp = ""
	}
	return q
}

// ask asks the leader, and takes its view.
func (a *Access) ask(ctx context.Context, m Membership, swarm string) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	q, uses := a.question(), a.untoldUses()
	q.Uses = uses
	answer, err := m.Ask(limited, q)
	if err == nil && m.SwarmID() != swarm {
		err = errdefs.ErrAborted // the node has left that swarm meanwhile
	}
	if err != nil {
		a.cfg.Logger.DebugContext(ctx, "could not fetch the swarm's users", "err", err)
		a.set(func(s *accessState) {
			if s.failing.IsZero() {
				s.failing = began
			}
		})
		return err
	}
	for _, u := range uses {
		a.toldUses[u.certificate()] = u.At
	}
	if answer.View != nil {
		a.take(ctx, swarm, *answer.View)
	}
	a.set(func(s *accessState) {
		s.confirmed, s.claimed = began, q.Addresses
		s.failing = time.Time{}
		s.blind = false
		close(a.answered)
		a.answered = make(chan struct{})
	})
	return nil
}

// await waits until the leader has answered a question that was sent later than after, and has Run send one if
// necessary. It reports false if that takes longer than patience.
func (a *Access) await(ctx context.Context, after time.Time, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		var answered chan struct{}
		a.set(func(s *accessState) {
			if s.confirmed.After(after) {
				return
			}
			answered = a.answered
			if after.After(s.wanted) {
				s.wanted = after
			}
			if end, _ := ctx.Deadline(); end.After(s.awaited) {
				s.awaited = end
			}
		})
		if answered == nil {
			return true
		}
		pace.Signal(a.wake)
		select {
		case <-answered:
		case <-ctx.Done():
			return false
		}
	}
}

// Refresh returns when the node has the current view, or after a few seconds. It then keeps trying.
func (a *Access) Refresh(ctx context.Context) { a.await(ctx, time.Now(), askTimeout) }

// Expect is called with the stamp that the leader sends in its reply to each report of problems. If that is not the
// stamp of the node's view, the node asks for the view.
func (a *Access) Expect(stamp string) {
	s := a.current()
	hasNewAddresses := s.View.Cert != "" && a.question().Stamp == ""
	lacksView := stamp != s.View.Stamp || s.blind
	if lacksView || hasNewAddresses {
		a.set(func(s *accessState) { s.wanted = time.Now() })
		pace.Signal(a.wake)
	}
}

// Watch runs on a manager until ctx ends. It wakes [Access.Run] at each change while the view has no stamp,
// because Run has no timer then.
func (a *Access) Watch(ctx context.Context, p store.Proposer) error {
	for {
		changes := p.Since(p.Snapshot().Index)
		if a.current().View.Stamp == "" {
			pace.Signal(a.wake)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changes.Changed:
		}
		if err := pace.Pause(ctx, retryInterval); err != nil { // most changes are about tasks
			return err
		}
	}
}

// offer stores this manager's settings and users in the swarm's state, unless that has them: see takeover.go. replica
// may be behind, and serves only to skip needless transactions.
func (a *Access) offer(ctx context.Context, m Membership, replica *store.Snapshot) {
	h := holdings{file: a.keptFile(), before: a.current().File, listed: a.cfg.List.listed()}
	isNewFile := h.file != nil && h.file.mark() != h.before
	if !isNewFile && takeOver(replica, h, time.Now()) == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, err := update(limited, m, func(tx *store.Tx) error {
		if c := takeOver(tx.Base(), h, time.Now()); c != nil {
			tx.Update(c)
		}
		return nil
	})
	if err != nil {
		a.cfg.Logger.DebugContext(ctx, "could not store this manager's users in the swarm", "err", err)
	} else if isNewFile {
		a.change(ctx, func(r *record) { r.File = h.file.mark() })
	}
}
