package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/dashboard"
	"skep/admin/engine"
	"skep/exec/containers"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/errkind"
)

const (
	// attemptPause is the shortest time between two attempts to unlock.
	attemptPause = time.Second
	// settleTimeout limits how long the answer to an unlock request waits for the swarm.
	settleTimeout = 5 * time.Second
)

// lock is the state of a node whose keystore opens only with the unlock key. It ends when
// a keystore is sent to opened.
type lock struct {
	dir    string
	logger *slog.Logger
	// leave gives the swarm up, and returns the new keystore of a node in no swarm.
	leave func() (*identity.Keystore, error)
	// settled returns a channel that closes when the node is back in its swarm.
	settled func() <-chan struct{}

	mu       chan struct{} // size 1, a mutex with TryLock: held while a key is tried or the node leaves
	nextTry  time.Time     // guarded by mu: the earliest time of the next attempt
	unlocked atomic.Bool
	opened   chan *identity.Keystore // buffered
	booted   chan struct{}           // closed when the node serves all of its API
}

func newLock(dir string, logger *slog.Logger) *lock {
	return &lock{
		dir: dir, logger: logger,
		mu: make(chan struct{}, 1), opened: make(chan *identity.Keystore, 1), booted: make(chan struct{}),
	}
}

func (l *lock) state() swarm.LocalNodeState {
	if l.unlocked.Load() {
		return swarm.LocalNodeStatePending
	}
	return swarm.LocalNodeStateLocked
}

// unlock tries a key, and returns when the node is back in its swarm. Concurrent attempts
// are refused, so that nobody can guess faster than one key per [attemptPause].
func (l *lock) unlock(ctx context.Context, key seal.Secret) error {
	return l.end(ctx, func() (*identity.Keystore, error) {
		wait := time.NewTimer(time.Until(l.nextTry))
		defer wait.Stop()
		select {
		case <-wait.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		k, err := identity.Unlock(l.dir, key)
		l.nextTry = time.Now().Add(attemptPause)
		if errors.Is(err, identity.ErrWrongKey) {
			l.logger.WarnContext(ctx, "refused an unlock key")
			return nil, errkind.Errorf(errdefs.ErrUnauthenticated, "swarm could not be unlocked: invalid key provided")
		}
		return k, err
	})
}

// leaveLocked leaves the swarm without the key.
func (l *lock) leaveLocked(ctx context.Context) error {
	return l.end(ctx, l.leave)
}

// end ends the lock with the keystore that open returns.
func (l *lock) end(ctx context.Context, open func() (*identity.Keystore, error)) error {
	select {
	case l.mu <- struct{}{}:
	default:
		return errkind.Errorf(errdefs.ErrResourceExhausted, "another attempt to unlock is under way: try again in a second")
	}
	err := l.take(open)
	<-l.mu
	if err != nil {
		return err
	}
	select {
	case <-l.booted:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	timeout := time.NewTimer(settleTimeout)
	defer timeout.Stop()
	select {
	case <-l.settled():
	case <-timeout.C: // the node is unlocked, but its swarm has no quorum yet
	case <-ctx.Done():
	}
	return nil
}

func (l *lock) take(open func() (*identity.Keystore, error)) error {
	if l.unlocked.Load() {
		return errkind.Errorf(errdefs.ErrConflict, "swarm is not locked")
	}
	k, err := open()
	if err != nil {
		return err
	}
	l.unlocked.Store(true)
	l.opened <- k
	return nil
}

// lostKey returns advice for the operator of a node that was never locked and has lost
// its key file, else "".
func lostKey(why error) string {
	lost, ok := errors.AsType[*identity.LostKeyError](why)
	if !ok {
		return ""
	}
	return fmt.Sprintf("If this swarm has no unlock key: %s. Put the file back from a backup and start the node again, "+
		`or give the node up with "docker swarm leave --force" and join again.`, lost.Reason)
}

// runLocked serves the locked API until the node is unlocked, then opens and runs the
// other parts. The listeners stay open, and containers run all the time. why is the
// keystore's error.
func (n *node) runLocked(ctx context.Context, why error) error {
	l := newLock(n.dir.Path(), n.logger.With("part", "lock"))
	l.leave = n.abandon
	l.settled = func() <-chan struct{} { return n.membership.Settled() }
	hint := lostKey(why)
	if err := n.openLockedAPI(ctx, l, hint); err != nil {
		return fmt.Errorf("admin API: %w", err)
	}
	if err := n.newKeeperLink().StartAlone(); err != nil {
		n.logger.WarnContext(ctx, "the managers will take this locked node for lost", "err", err)
	}
	n.logger.WarnContext(ctx, "the swarm is locked: unlock it with docker swarm unlock", "hint", hint)
	return n.run(ctx, append(n.lockedParts(), part{"node", func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case n.keys = <-l.opened:
		}
		if err := n.openUnlocked(ctx); err != nil {
			return err
		}
		close(l.booted)
		return n.run(ctx, n.parts())
	}}))
}

// openLockedAPI serves the API of a locked node. It has an audit log of its own, because
// the keys of the other one are in the keystore.
func (n *node) openLockedAPI(ctx context.Context, l *lock, hint string) (err error) {
	if n.lockedAudit, err = n.openAudit("audit-locked", n.preUnlock.Keyring()); err != nil {
		return err
	}
	api := engine.NewLocked(engine.LockedConfig{
		Host: n.host, State: l.state, Unlock: l.unlock, Leave: l.leaveLocked, OS: n.os(), MachineRoutes: n.machineRoutes(),
		Hint: hint, Warnings: n.fileWarnings, Version: Version, Logger: l.logger,
	})
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: append(append(api.Routes(), dashboard.Routes()...), n.lockedMetricsRoute(l), admin.Health(func() error {
			return errors.New(strings.TrimSpace(`the swarm is locked: unlock it with "docker swarm unlock" ` + hint))
		})),
		Other:  api.Refuse,
		Audit:  n.lockedAudit,
		Hosts:  n.hosts(),
		Logger: l.logger,
	})
	if err != nil {
		return err
	}
	n.handler.set(api.Versioned(mux))
	return n.listen(ctx)
}

// abandon takes a locked node out of its swarm without the key. It removes what only the
// lost keys open: the swarm's state, the audit log, and the containers' configurations.
// The engine then removes these containers, which include standalone ones.
func (n *node) abandon() (*identity.Keystore, error) {
	n.logger.Warn("leaving the swarm without its key")
	if err := containers.Discard(n.dir.Join("containers")); err != nil {
		return nil, err
	}
	for _, name := range []string{"raft", "tasks", "networks", "audit"} {
		if err := os.RemoveAll(n.dir.Join(name)); err != nil {
			return nil, err
		}
	}
	return identity.Abandon(n.dir.Path())
}

// switched is a handler that can be replaced while it serves.
type switched struct{ now atomic.Pointer[http.Handler] }

func (s *switched) set(h http.Handler) { s.now.Store(&h) }

func (s *switched) ServeHTTP(w http.ResponseWriter, r *http.Request) { (*s.now.Load()).ServeHTTP(w, r) }
