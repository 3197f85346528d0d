package keystore

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/errkind"
	"skep/store/pace"
)

const (
	// attemptPause is the shortest time between two attempts to unlock.
	attemptPause = time.Second
	// settleTimeout limits how long the answer to an unlock request waits for the swarm.
	settleTimeout = 5 * time.Second
)

var errWrongKey = errkind.Errorf(errdefs.ErrUnauthenticated, "swarm could not be unlocked: invalid key provided")

// Lock is the state of a node whose keystore opens only with the unlock key. It ends when
// a keystore is sent to opened.
type Lock struct {
	dir    string
	logger *slog.Logger
	// leave gives the swarm up, and returns the new keystore of a node in no swarm.
	leave func() (*identity.Keystore, error)
	// settled returns a channel that closes when the node is back in its swarm.
	settled func() <-chan struct{}

	mu       chan struct{}      // size 1, a mutex with TryLock: held while a key is tried or the node leaves
	nextTry  time.Time          // guarded by mu: the earliest time of the next attempt
	keys     *identity.Keystore // guarded by mu: nil until the lock ends
	unlocked atomic.Bool
	opened   chan *identity.Keystore // buffered
	booted   chan struct{}           // closed when the node serves all of its API
}

// NewLock returns the lock of the keystore in dir. leave gives the swarm up and returns a new
// keystore. settled returns a channel that closes when the node is back in its swarm.
func NewLock(dir string, leave func() (*identity.Keystore, error), settled func() <-chan struct{}, logger *slog.Logger) *Lock {
	return &Lock{
		dir: dir, leave: leave, settled: settled, logger: logger,
		mu: make(chan struct{}, 1), opened: make(chan *identity.Keystore, 1), booted: make(chan struct{}),
	}
}

// Opened receives the keystore when the lock ends.
func (l *Lock) Opened() <-chan *identity.Keystore { return l.opened }

// Booted is called once, when the node serves all of its API.
func (l *Lock) Booted() { close(l.booted) }

// State returns the node's state for docker info.
func (l *Lock) State() swarm.LocalNodeState {
	if l.unlocked.Load() {
		return swarm.LocalNodeStatePending
	}
	return swarm.LocalNodeStateLocked
}

// Unlock tries a key, and returns when the node is back in its swarm. Concurrent attempts
// are refused, so that nobody can guess faster than one key per [attemptPause].
func (l *Lock) Unlock(ctx context.Context, key seal.Secret) error {
	return l.end(ctx, func() (*identity.Keystore, error) { return l.open(ctx, key) })
}

// TryKey is like Unlock, but safe to repeat: concurrent attempts wait for their turn, and the right key is accepted
// again. It returns when the node serves all of its API, which needs no quorum.
func (l *Lock) TryKey(ctx context.Context, key seal.Secret) (wasLocked bool, err error) {
	select {
	case l.mu <- struct{}{}:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	wasLocked = !l.unlocked.Load()
	if wasLocked {
		err = l.take(func() (*identity.Keystore, error) { return l.open(ctx, key) })
	} else if subtle.ConstantTimeCompare(key, l.keys.UnlockKey()) != 1 {
		err = errWrongKey
	}
	<-l.mu
	if err != nil {
		return wasLocked, err
	}
	select {
	case <-l.booted:
		return wasLocked, nil
	case <-ctx.Done():
		return wasLocked, context.Cause(ctx)
	}
}

// open opens the keystore with key, no sooner than [attemptPause] after the last attempt. The caller holds mu.
func (l *Lock) open(ctx context.Context, key seal.Secret) (*identity.Keystore, error) {
	if err := pace.Pause(ctx, time.Until(l.nextTry)); err != nil {
		return nil, err
	}
	k, err := identity.Unlock(l.dir, key)
	l.nextTry = time.Now().Add(attemptPause)
	if errors.Is(err, identity.ErrWrongKey) {
		l.logger.WarnContext(ctx, "rejected a wrong unlock key")
		return nil, errWrongKey
	}
	return k, err
}

// Leave leaves the swarm without the key.
func (l *Lock) Leave(ctx context.Context) error {
	return l.end(ctx, l.leave)
}

// end ends the lock with the keystore that open returns. It then waits until the node serves its API and
// is back in its swarm, so that the operator's next command works.
func (l *Lock) end(ctx context.Context, open func() (*identity.Keystore, error)) error {
	select {
	case l.mu <- struct{}{}:
	default:
		return errkind.Errorf(errdefs.ErrResourceExhausted, "another unlock attempt is in progress: try again in a second")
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
	select {
	case <-l.settled():
	case <-time.After(settleTimeout): // the node is unlocked, but its swarm has no quorum yet
	case <-ctx.Done():
	}
	return nil
}

// take calls open and passes the keystore on, unless an earlier request has done so. The caller holds mu.
func (l *Lock) take(open func() (*identity.Keystore, error)) error {
	if l.unlocked.Load() {
		return errkind.Errorf(errdefs.ErrConflict, "swarm is not locked")
	}
	k, err := open()
	if err != nil {
		return err
	}
	l.keys = k
	l.unlocked.Store(true)
	l.opened <- k
	return nil
}

// Hint returns advice for the operator of a node that was never locked and has lost
// its key file, else "".
func Hint(why error) string {
	lost, ok := errors.AsType[*identity.LostKeyError](why)
	if !ok {
		return ""
	}
	return fmt.Sprintf("If this swarm has no unlock key, the node has lost its key file: %s. Restore the file from a backup and restart the node, "+
		"or run 'docker swarm leave --force' and join again.", lost.Reason)
}
