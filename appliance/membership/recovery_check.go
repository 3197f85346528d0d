package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/membership/address"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store/errkind"
	"skep/store/pace"
	"skep/store/replica"
)

// --force-new-cluster discards every change that the manager does not have. So a manager without a leader compares its
// log with those of the others that run. It does not authenticate them: an outdated manager may be unable to, and a
// false answer can only delay a recovery.

const (
	positionPath = "/position"
	// comparePause is the pause between two comparisons.
	comparePause = time.Second
	// askTimeout limits the wait for other managers that may be down.
	askTimeout = 2 * time.Second
)

const mayBeNewer = "may have newer state, but is locked, has a full disk or runs an earlier version"

// Recovery says where to recover a swarm whose majority is lost.
type Recovery struct {
	// Better names a running manager that has newer state than this one. It is empty if there is none.
	Better string
	// Unknown names a running manager that cannot show its state, which may be newer. It is empty if there is none.
	Unknown string
}

// position is how much of the swarm's history a manager has.
type position struct {
	Epoch uint64
	Log   replica.Position
}

func (p position) before(other position) bool {
	return p.Epoch < other.Epoch || p.Epoch == other.Epoch && p.Log.Before(other.Log)
}

// position returns this manager's. Its log counts as empty if the replica cannot be opened, as when it is damaged.
func (s *clusterSession) position() (position, error) {
	p := position{Epoch: s.credentials.current().Epoch}
	h := s.role.Load()
	if h == nil && s.trouble() == nil {
		return p, errStarting
	}
	if h == nil {
		return p, nil
	}
	var err error
	p.Log, err = h.Member.Position()
	return p, err
}

func (s *clusterSession) positionRoute() control.Route {
	handle := func(context.Context, pki.Node, *struct{}) (*position, error) {
		p, err := s.position()
		return &p, err
	}
	return control.Route{For: []control.Class{control.Anonymous}, Pattern: "POST " + positionPath, Handler: control.Handle(handle)}
}

// compare finds the running manager with the newest state.
func (s *clusterSession) compare(ctx context.Context) (*Recovery, error) {
	own, err := s.position()
	if err != nil {
		return nil, err
	}
	var r Recovery
	best := own
	for _, a := range askOtherManagers(ctx, s, s.askPosition) {
		switch {
		case a.isUnknown:
			r.Unknown = s.nameOf(a.from)
		case best.before(a.position):
			best = a.position
			r.Better = s.nameOf(a.from)
		}
	}
	return &r, nil
}

type positionAnswer struct {
	from      wire.Peer
	position  position
	isUnknown bool
}

// askPosition returns nil if the manager does not run.
func (s *clusterSession) askPosition(ctx context.Context, to wire.Peer) *positionAnswer {
	p, runs, err := control.CallUnverified[struct{}, position](ctx, s.dialer, to, positionPath, &struct{}{})
	switch {
	case !runs:
		return nil
	case err != nil:
		return &positionAnswer{from: to, isUnknown: true}
	}
	return &positionAnswer{from: to, position: *p}
}

// nameOf names a manager by its address and its host name, or its ID if this manager's log does not have the name.
func (s *clusterSession) nameOf(manager wire.Peer) string {
	name := manager.NodeID
	if h := s.role.Load(); h != nil {
		if state, err := h.Member.Logged(); err == nil {
			if n, ok := state.Nodes.Get(manager.NodeID); ok {
				name = cmp.Or(n.Description.Hostname, name)
			}
		}
	}
	return fmt.Sprintf("%s (%s)", name, manager.Addr)
}

// otherManagers includes those that have joined while this one was down. They show up when they ask for its vote.
func (s *clusterSession) otherManagers() []wire.Peer {
	managers := s.peers.list()
	if h := s.role.Load(); h != nil {
		for _, p := range h.Port.RaftPeers() {
			if !slices.ContainsFunc(managers, func(known wire.Peer) bool { return known.NodeID == p.NodeID }) {
				managers = append(managers, wire.Peer{NodeID: p.NodeID, Addr: address.WithPort(p.Addr)})
			}
		}
	}
	return slices.DeleteFunc(managers, func(p wire.Peer) bool { return p.NodeID == s.node })
}

// askOtherManagers calls ask for all other managers at once, and returns the answers that are not nil.
func askOtherManagers[T any](ctx context.Context, s *clusterSession, ask func(context.Context, wire.Peer) *T) []*T {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	managers := s.otherManagers()
	answers := make([]*T, len(managers))
	var calls sync.WaitGroup
	for i, to := range managers {
		calls.Go(func() { answers[i] = ask(ctx, to) })
	}
	calls.Wait()
	return slices.DeleteFunc(answers, func(a *T) bool { return a == nil })
}

// checkRecovery refuses --force-new-cluster on a manager that is behind another one that runs.
func (s *clusterSession) checkRecovery(ctx context.Context) error {
	if h := s.role.Load(); h != nil && h.Member.Leader() != "" {
		if _, err := h.Member.Read(ctx); err == nil {
			return nil // it has every acknowledged change
		}
	}
	r, err := s.compare(ctx)
	for limit := time.Now().Add(startWait); err != nil && time.Now().Before(limit) && pace.Pause(ctx, minRetry) == nil; {
		r, err = s.compare(ctx) // the replica is opening
	}
	switch {
	case err != nil:
		return errkind.Errorf(errdefs.ErrUnavailable, "cannot compare this manager's state with the others', try again in a moment: %v", err)
	case r.Better != "":
		return errkind.Errorf(errdefs.ErrConflict, "manager %s has newer state, which a recovery here would lose: run this command there. "+
			"To discard that state, stop that manager first", r.Better)
	case r.Unknown != "":
		return errkind.Errorf(errdefs.ErrConflict, "manager %s "+mayBeNewer+": check 'skep status' there. To discard its state, stop that manager first", r.Unknown)
	}
	return nil
}

// watchRecovery keeps the result of [Membership.Recovery] current.
func (s *clusterSession) watchRecovery(ctx context.Context) {
	for ctx.Err() == nil {
		_, identityChanged := s.credentials.identity.get()
		var leaderChanged, roleEnded <-chan struct{}
		if h := s.role.Load(); h != nil {
			leaderChanged, roleEnded = h.Member.LeaderChanged(), h.Ended()
		}
		var r *Recovery
		var again <-chan time.Time
		if s.credentials.isManager() && (leaderChanged == nil || !s.hasLeader()) {
			r, _ = s.compare(ctx) // without a result, no recovery is suggested
			again = time.After(comparePause)
		}
		s.recovery.set(r)
		select {
		case <-again:
		case <-identityChanged:
		case <-leaderChanged:
		case <-roleEnded:
		case <-ctx.Done():
		}
	}
}

func (s *clusterSession) hasLeader() bool {
	h := s.role.Load()
	return h != nil && h.Member.Leader() != ""
}

// Recovery returns nil unless this node is a manager without a leader that has compared its state with the others'.
func (m *Membership) Recovery() (r *Recovery) {
	if s := m.session.Load(); s != nil && !s.hasLeader() {
		r, _ = s.recovery.get()
	}
	return r
}

// Advice says what to do if the majority of the managers is lost. It is empty if r is nil.
func (r *Recovery) Advice() string {
	switch {
	case r == nil:
		return ""
	case r.Better != "":
		return fmt.Sprintf("manager %s has newer state than this one: if most managers are gone permanently, follow 'skep status' there", r.Better)
	case r.Unknown != "":
		return fmt.Sprintf("manager %s "+mayBeNewer+": follow 'skep status' there", r.Unknown)
	}
	return "unlock all other managers that still exist; if most are gone permanently, continue with this one alone: skep swarm init --force-new-cluster"
}

// recoveryAdvice returns the advice as a line to append to an error.
func (s *clusterSession) recoveryAdvice() string {
	r, _ := s.recovery.get()
	if r == nil {
		return ""
	}
	return "\n" + r.Advice()
}
