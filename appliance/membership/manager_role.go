package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/manager"
	"skep/appliance/manager/ca"
	"skep/appliance/manager/roles"
	"skep/appliance/manager/standalone"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki/identity"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/replica"
)

// errNoManager ends the manager role because the node is a worker now.
var errNoManager = errors.New("no longer a manager")

// managerRole is what a cluster session adds while the node's certificate is a manager's.
type managerRole struct {
	*clusterSession
	raftID     string
	advertise  string // host:port
	port       *control.Port
	member     *replica.Member
	manager    *manager.Manager
	ca         *ca.CA
	standalone *standalone.Attachments
	// ready closes when the swarm's own object is in this replica.
	ready chan struct{}
	over  chan struct{} // closes when the role has ended
}

func (h *managerRole) isReady() bool {
	select {
	case <-h.ready:
		return true
	default:
		return false
	}
}

// runManagerRole runs the manager role while the node's certificate is a manager's, and
// else the worker's part.
func (s *clusterSession) runManagerRole(ctx context.Context) error {
	for ctx.Err() == nil {
		_, changed := s.identity.get()
		if !s.isManager() {
			if err := s.dropReplica(); err != nil {
				return err
			}
			if err := s.runWorker(ctx, changed); err != nil {
				return err
			}
			continue
		}
		err := s.runManagerRoleOnce(ctx)
		if ctx.Err() != nil {
			break
		}
		switch err = s.pausedByFullDisk(err); {
		case errors.Is(err, errNoManager):
		case errors.Is(err, wire.ErrSuperseded):
			// A swarm that goes on without this manager must not be disturbed by
			// it, even if there are others like it.
			s.cfg.Logger.ErrorContext(ctx, "no longer a manager", "err", err)
			<-ctx.Done()
		case s.isLost(err):
			s.cfg.Logger.WarnContext(ctx, "replacing a damaged replica", "err", err)
			if err = s.setReplicaAside(); err != nil {
				return err
			}
			s.requestRenewal()
		case errors.Is(err, replica.ErrRemoved):
			// The swarm goes on without this replica. If the node is to be a
			// manager all the same, it comes back as another one.
			s.cfg.Logger.WarnContext(ctx, "this replica is no longer part of the swarm", "err", err)
			if err = s.dropReplica(); err != nil {
				return err
			}
			s.requestRenewal()
		case errors.As(err, new(*unfitError)):
			// The node stays, for its user to mend that, or to leave.
			if before, _ := s.unfit.get(); before == nil || before.Error() != err.Error() {
				s.cfg.Logger.ErrorContext(ctx, "cannot be a manager", "err", err)
			}
			s.unfit.set(err)
			_ = pace.Pause(ctx, maxRetry) // or ctx has ended
		default:
			return err
		}
	}
	return nil //nolint:nilerr // ctx has ended
}

// unfitError says why the manager role did not begin. Nothing was changed, so it can be
// repeated.
type unfitError struct{ error }

func (e *unfitError) Unwrap() error { return e.error }

func unfit(err error) error {
	if errors.Is(err, replica.ErrDisk) || errors.Is(err, replica.ErrStalled) {
		return err // what is on the disk is for another process to find out
	}
	return &unfitError{err}
}

// WayOut adds to an error what the operator can do, if the replica in dir is damaged.
func WayOut(err error, dir string) error {
	if !errors.Is(err, replica.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w\nThis manager's Raft data is in %s. Start the other managers: it then gets the state from them. "+
		"If there are none, put the directory back from a backup, or go on with what can be read: docker swarm init --force-new-cluster", err, dir)
}

// recoveryPeriod lies between two requests to managers that are not reachable.
const recoveryPeriod = 5 * time.Second

// watchForRecovery finds out from managers that are not reachable by Raft whether the
// swarm was recovered by force without this one, which ends the role.
func (h *managerRole) watchForRecovery(ctx context.Context, end context.CancelCauseFunc) error {
	for {
		for n := range h.member.Snapshot().Nodes.All() {
			if n.ID == h.node || n.ManagerStatus == nil || n.ManagerStatus.Reachability == swarm.ReachabilityReachable && h.member.Leader() != "" {
				continue
			}
			if err := h.ask(ctx, n.ID); errors.Is(err, wire.ErrSuperseded) {
				h.problem.set(err)
				end(err)
				return nil
			}
		}
		if pace.Pause(ctx, recoveryPeriod) != nil {
			return nil
		}
	}
}

// ask returns why another manager refuses this one, nil if it does not.
func (h *managerRole) ask(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := control.Call[indexRequest, replica.Answer](ctx, h.dialer, h.peer(node), "/readindex", &indexRequest{})
	return err
}

// runWorker runs what a worker has beside the agent, until the certificate changes.
func (s *clusterSession) runWorker(ctx context.Context, changed <-chan struct{}) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var g errgroup.Group
	if s.parts.Rekey != nil {
		g.Go(func() error { return s.parts.Rekey(ctx, nil, s.requestRenewal, s.sealed()...) })
	}
	select {
	case <-changed:
	case <-ctx.Done():
	}
	end()
	return g.Wait()
}

// sealed returns the parts whose files are sealed because the node is in a swarm.
func (s *clusterSession) sealed() []Sealed { return []Sealed{{"tasks", s.agent.Reseal}} }

// runManagerRoleOnce runs the manager role until the node is no longer a manager or ctx
// ends.
func (s *clusterSession) runManagerRoleOnce(ctx context.Context) error {
	l, err := s.listen(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	// The port stays open longer than the replica, which hands its leadership over at the end.
	pctx, closePort := context.WithCancel(context.WithoutCancel(ctx))
	defer closePort()
	h, err := s.newManagerRole(pctx)
	if err != nil {
		return unfit(WayOut(err, s.dir("raft")))
	}
	s.unfit.set(nil)
	hctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var ports errgroup.Group
	ports.Go(func() error {
		ended := h.port.Serve(pctx, l)
		if pctx.Err() == nil {
			end(fmt.Errorf("control port: %w", ended))
		}
		return nil
	})
	s.role.Store(h)
	s.agent.Refresh() // the leader learns that there is a replica
	err = h.run(hctx, end)
	s.role.Store(nil)
	close(h.over)
	closePort()
	_ = ports.Wait()
	s.agent.Refresh()
	if cause := context.Cause(hctx); ctx.Err() == nil && cause != nil {
		return cause
	}
	if errors.Is(err, replica.ErrDamaged) {
		return unfit(WayOut(err, s.dir("raft")))
	}
	return err
}

// run runs the replica and what belongs to it. end ends it for a reason.
func (h *managerRole) run(ctx context.Context, end context.CancelCauseFunc) error {
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.replicate(gctx, end) })
	g.Go(func() error { return h.follow(gctx) })
	g.Go(func() error { return h.awaitReady(gctx) })
	g.Go(func() error { return h.watchForRecovery(gctx, end) })
	g.Go(func() error { return h.ca.Watch(gctx) })
	g.Go(func() error { h.announce(gctx); return nil })
	g.Go(func() error {
		for gctx.Err() == nil {
			_, changed := h.identity.get()
			if !h.isManager() {
				end(errNoManager)
			}
			h.port.Reauthorize()
			select {
			case <-changed:
			case <-gctx.Done():
			}
		}
		return nil
	})
	if h.parts.Rekey != nil {
		g.Go(func() error {
			return h.parts.Rekey(gctx, h.member, h.requestRenewal, append(h.sealed(), Sealed{"replica", h.member.Reseal})...)
		})
	}
	for _, run := range h.parts.WithReplica {
		g.Go(func() error { return run(gctx, h.member) })
	}
	return g.Wait()
}

// awaitLeader returns the leader's node ID, "" if there is none in time.
func (h *managerRole) awaitLeader(ctx context.Context) string {
	t := time.NewTimer(answerTimeout)
	defer t.Stop()
	for {
		changed := h.member.LeaderChanged()
		if leader := h.member.Leader(); leader != "" {
			return leader
		}
		select {
		case <-changed:
		case <-t.C:
			return ""
		case <-ctx.Done():
			return ""
		}
	}
}

// awaitReady marks the role as ready once the replica has the swarm's state, and the node
// as accepted once the swarm has it as a manager that is up.
func (h *managerRole) awaitReady(ctx context.Context) error {
	select {
	case <-h.member.Ready():
	case <-ctx.Done():
		return nil
	}
	for {
		ch := h.member.Since(h.member.Snapshot().Index)
		if ch.Snapshot.Cluster() != nil && !h.isReady() {
			close(h.ready)
		}
		if n, ok := ch.Snapshot.Nodes.Get(h.node); ok && n.Status.State == swarm.NodeStateReady && roles.Counts(n) {
			h.markAccepted()
			if n.RaftID == h.raftID {
				h.removeReplaced(ctx)
				return nil
			}
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// follow applies changes of nodes in the store: to the authorisation of open connections
// and to the known managers.
func (h *managerRole) follow(ctx context.Context) error {
	for after := uint64(0); ; {
		ch := h.member.Since(after)
		after = ch.Snapshot.Index
		if ch.All || touches(ch.Keys, object.KindNode) {
			h.port.Reauthorize()
			if all := managersOf(ch.Snapshot); len(all) > 0 && h.peers.set(all) {
				if err := h.saveSwarm(wire.Swarm{Managers: all}); err != nil {
					return err
				}
			}
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func touches(keys []store.Key, kind object.Kind) bool {
	for _, k := range keys {
		if k.Kind == kind {
			return true
		}
	}
	return false
}

// lead runs while this node leads: it writes the objects of a new swarm, and then runs the
// manager's loops.
func (h *managerRole) lead(ctx context.Context) error {
	if err := h.establish(ctx); err != nil {
		return fmt.Errorf("establish swarm: %w", err)
	}
	if h.expired() {
		h.requestRenewal()
	}
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.manager.Run(gctx) })
	g.Go(func() error { return h.ca.Run(gctx) })
	return g.Wait()
}

// establish writes the objects of a new swarm, if they are not in the store yet. The
// keystore drops them only after that.
func (h *managerRole) establish(ctx context.Context) error {
	id := h.cfg.Keys.State()
	if err := h.recovered(ctx, id); err != nil {
		return err
	}
	if len(id.Founding) == 0 {
		return nil
	}
	snap := h.member.Snapshot()
	if snap.Cluster() == nil {
		var f founding
		if err := object.Decode(id.Founding, &f); err != nil {
			return err
		}
		tx := store.Begin(snap)
		tx.Create(f.Cluster)
		tx.Create(f.Node)
		if f.Ingress != nil { // as in what an earlier version left half done
			tx.Create(f.Ingress)
		}
		if _, err := h.member.Propose(ctx, tx); err != nil {
			return err
		}
	}
	return h.cfg.Keys.Update(func(st *identity.State) error {
		st.Founding = nil
		return nil
	})
}
