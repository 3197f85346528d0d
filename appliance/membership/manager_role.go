package membership

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/pki/seal"
	"skep/store/raftlog"
	"skep/store/replica"
)

// errNoManager ends the manager role because the node is a worker now.
var errNoManager = errors.New("no longer a manager")

// runManagerRole runs the manager role while the node's certificate is a manager's, and
// else the worker's part.
func (s *clusterSession) runManagerRole(ctx context.Context) error {
	for ctx.Err() == nil {
		_, changed := s.credentials.identity.get()
		if !s.credentials.isManager() {
			if err := s.replicas.Drop(); err != nil {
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
			s.cfg.Logger.WarnContext(ctx, "replacing damaged Raft data", "err", err)
			if err = s.replicas.SetAside(); err != nil {
				return err
			}
			s.credentials.requestRenewal()
		case errors.Is(err, replica.ErrRemoved):
			// The swarm goes on without this replica. If the node is to be a
			// manager all the same, it comes back as another one.
			s.cfg.Logger.WarnContext(ctx, "this manager's Raft replica is no longer part of the swarm", "err", err)
			if err = s.replicas.Drop(); err != nil {
				return err
			}
			s.credentials.requestRenewal()
		case errors.As(err, new(*unfitError)):
			// The node stays, for its user to mend that, or to leave.
			if before, _ := s.unfit.get(); before == nil || before.Error() != err.Error() {
				s.cfg.Logger.ErrorContext(ctx, "cannot be a manager", "err", err)
			}
			s.unfit.set(err)
			s.awaitRetry(ctx, err)
		default:
			return err
		}
	}
	return nil //nolint:nilerr // ctx has ended
}

// awaitRetry pauses after the manager role did not begin. A replica on a full disk is intact, and may be the newest.
func (s *clusterSession) awaitRetry(ctx context.Context, why error) {
	ctx, cancel := context.WithTimeout(ctx, maxRetry)
	defer cancel()
	if managerrole.IsDiskFull(why) {
		ServeUnready(ctx, s.cfg.Dir)
	}
	<-ctx.Done()
}

// unfitError says why the manager role did not begin. Nothing was changed, so it can be
// repeated.
type unfitError struct{ error }

func (e *unfitError) Unwrap() error { return e.error }

func unfit(err error) error {
	if errors.Is(err, replica.ErrDisk) {
		return err // what is on the disk is for another process to find out
	}
	return &unfitError{err}
}

// WayOut adds to an error what the operator can do, if the replica in dir is damaged.
func WayOut(err error, dir string) error {
	if !errors.Is(err, replica.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w\nThis manager's Raft data is in %s. Start the other managers, so that this one can get the state from them. "+
		"If there are none, restore the directory from a backup", err, dir)
}

// wayOut is [WayOut] with a recovery as the last resort, unless another manager might have newer state.
func (s *clusterSession) wayOut(err error) error {
	err = WayOut(err, s.replicas.Path())
	if !errors.Is(err, replica.ErrDamaged) || len(s.otherManagers()) > 0 {
		return err
	}
	return fmt.Errorf("%w, or continue with the data that is still readable: docker swarm init --force-new-cluster", err)
}

// runWorker runs what a worker has beside the agent, until the certificate changes.
func (s *clusterSession) runWorker(ctx context.Context, changed <-chan struct{}) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var g errgroup.Group
	if s.parts.Rekey != nil {
		g.Go(func() error { return s.parts.Rekey(ctx, nil, s.credentials.requestRenewal, s.sealed()...) })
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
	h, err := managerrole.Open(pctx, s.roleConfig())
	if err != nil {
		return unfit(s.wayOut(err))
	}
	s.unfit.set(nil)
	hctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var ports errgroup.Group
	ports.Go(func() error {
		err := h.Port.Serve(pctx, l)
		if pctx.Err() == nil {
			end(fmt.Errorf("control port: %w", err))
		}
		return nil
	})
	s.role.Store(h)
	s.agent.Refresh() // the leader learns that there is a replica
	err = h.Run(hctx, end, s.besideRole(h, end)...)
	s.role.Store(nil)
	h.MarkEnded()
	closePort()
	_ = ports.Wait()
	s.agent.Refresh()
	if cause := context.Cause(hctx); ctx.Err() == nil && cause != nil {
		return cause
	}
	if errors.Is(err, replica.ErrDamaged) {
		return unfit(s.wayOut(err))
	}
	return err
}

// isLost reports whether the replica's data is damaged while the swarm goes on without it: the
// node has a session with another leader. Data that another key sealed is not damaged,
// though it cannot be read.
func (s *clusterSession) isLost(err error) bool {
	return errors.Is(err, replica.ErrDamaged) && !errors.Is(err, seal.ErrNoKey) && errors.As(err, new(*unfitError)) && s.agent.Connected()
}

// pausedByFullDisk turns the end of the manager role on a full disk into a reason to try again.
// Opening the replica checks all of its files, as another process would.
func (s *clusterSession) pausedByFullDisk(err error) error {
	before, _ := s.unfit.get()
	switch {
	case managerrole.IsDiskFull(err):
		return &unfitError{fmt.Errorf("the disk of this manager is full: it rejoins the other managers when there is free disk space in %s (%w)", s.cfg.Dir, err)}
	case managerrole.IsDiskFull(before) && errors.Is(err, raftlog.ErrInUse):
		// The replica did not close, so only another process can open it.
		s.cfg.Fatal(errors.Join(before, err))
	}
	return err
}
