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
	// settleTimeout limits how long an unlock request waits for the node to be back in its swarm.
	settleTimeout = 5 * time.Second
)

// errWrongKey names the likely cause. A locked manager cannot ask the others whether it has missed a rotation.
var errWrongKey = errkind.Errorf(errdefs.ErrUnauthenticated, "swarm could not be unlocked: invalid key provided. "+
	"If the key was rotated while this manager was down, it needs the previous key: 'skep status' on another manager says so")

// Lock handles the unlock and leave requests of a locked node. The first request that succeeds sends the open
// keystore to [Lock.Opened]. The node then opens its other parts, and calls [Lock.Booted].
type Lock struct {
	dir    string
	logger *slog.Logger
	// leave leaves the swarm without the key, and returns a new, empty keystore.
	leave func() (*identity.Keystore, error)
	// settled returns a channel that closes when the node is back in its swarm.
	settled func() <-chan struct{}

	mu       chan struct{}      // size 1, a mutex with TryLock: held while a key is tried or the node leaves
	nextTry  time.Time          // guarded by mu: the earliest time of the next attempt
	keys     *identity.Keystore // guarded by mu: nil while locked
	unlocked atomic.Bool
	opened   chan *identity.Keystore // buffered
	booted   chan struct{}           // closed when the node serves all of its API
}

// NewLock returns the Lock for the keystore in dir. leave must leave the swarm without the key and return a new
// keystore. settled must return a channel that is closed when the node is back in its swarm.
func NewLock(dir string, leave func() (*identity.Keystore, error), settled func() <-chan struct{}, logger *slog.Logger) *Lock {
	return &Lock{
		dir: dir, leave: leave, settled: settled, logger: logger,
		mu: make(chan struct{}, 1), opened: make(chan *identity.Keystore, 1), booted: make(chan struct{}),
	}
}

// Opened returns the channel that receives the keystore once it is open.
func (l *Lock) Opened() <-chan *identity.Keystore { return l.opened }

// Booted must be called once, when the node serves its full API. It lets waiting requests return.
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
	return l.unlockAndWait(ctx, func() (*identity.Keystore, error) { return l.open(ctx, key) })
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
		err = l.openOnce(func() (*identity.Keystore, error) { return l.open(ctx, key) })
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
	return l.unlockAndWait(ctx, l.leave)
}

// unlockAndWait unlocks the node with the keystore that open returns. It then waits until the node serves its API and
// is back in its swarm, so that the operator's next command works.
func (l *Lock) unlockAndWait(ctx context.Context, open func() (*identity.Keystore, error)) error {
	select {
	case l.mu <- struct{}{}:
	default:
		return errkind.Errorf(errdefs.ErrResourceExhausted, "another unlock attempt is in progress: try again in a second")
	}
	err := l.openOnce(open)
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

// openOnce calls open and sends the keystore to the node, unless an earlier request has already done so. The caller
// holds mu.
func (l *Lock) openOnce(open func() (*identity.Keystore, error)) error {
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

// Hint returns advice for the operator if why means that the keystore's key file is lost or damaged, which looks like
// autolock but may not be. For any other error it returns "".
func Hint(why error) string {
	lost, ok := errors.AsType[*identity.LostKeyError](why)
	if !ok {
		return ""
	}
	return fmt.Sprintf("If this swarm has no unlock key, the node has lost its key file: %s. Restore the file from a backup and restart the node, "+
		"or run 'docker swarm leave --force' and join again.", lost.Reason)
}
