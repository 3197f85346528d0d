package keystore

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"skep/appliance/membership"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
)

const (
	// resealRetry is the pause after a failed resealing.
	resealRetry = 10 * time.Second
	// confirmRetry is the pause after the leader did not confirm a new key.
	confirmRetry = time.Second
)

// Rotation makes the node's keystore follow its swarm: a manager's is locked with the
// swarm's unlock key, a worker's is not locked.
//
// The node's files are sealed with a data key (DEK) in the keystore, and the unlock key (the KEK) encrypts
// the keystore. An old version of the keystore may survive in free blocks of the disk, so a new KEK brings
// a new DEK. Rotation then has all files sealed anew, and removes the old DEK. A file that is sealed with
// the keyring, and has no [membership.Sealed] here or in the membership, is lost by the first rotation.
type Rotation struct {
	Keys *identity.Keystore
	// Parts are those of the node itself, whatever its part in a swarm.
	Parts []membership.Sealed
	// Changed is called when Run starts, and after each change of the keystore's key. It may be nil.
	Changed func()
	Logger  *slog.Logger
}

// Run runs while the node is in a swarm. p is the store of a manager, nil on a
// worker; parts are what the membership has sealed. It calls stale, which must not block,
// when the node's TLS key is to be replaced.
func (r *Rotation) Run(ctx context.Context, p membership.Follower, stale func(), parts ...membership.Sealed) error {
	parts = append(parts, r.Parts...)
	if r.Keys.State().StaleKey { // the last run did not finish this
		stale()
	}
	if r.Changed != nil {
		r.Changed() // leaving an earlier swarm has changed the key, too
	}
	for index := uint64(0); ; {
		var want kek // a worker's: no key, and version 0
		var storeChanged <-chan struct{}
		var retry <-chan time.Time
		if p != nil {
			c := p.Since(index)
			index = c.Snapshot.Index
			storeChanged = c.Changed
			want, retry = r.confirmedKEK(ctx, p, c.Snapshot)
		}
		changed, err := r.apply(ctx, want)
		if err != nil {
			return err
		}
		if changed && r.Keys.State().StaleKey {
			stale()
		}
		if err := r.reseal(ctx, parts); err != nil && ctx.Err() == nil {
			r.Logger.WarnContext(ctx, "could not re-encrypt all files with the new key", "err", err, "retry", resealRetry)
			// The old DEK is still there, so nothing is lost. A busy store must not shorten the pause.
			storeChanged = nil
			retry = time.After(resealRetry)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-storeChanged:
		case <-retry:
		}
	}
}

// kek is the key that encrypts the keystore, with its version in the swarm. The key is empty if the
// keystore opens by itself.
type kek struct {
	key     seal.Secret
	version uint64
}

// confirmedKEK returns the key that a manager's keystore should have. A replica that catches up
// passes through keys that the operator may have discarded, so a new key in s only leads to a read
// of the current state. If that fails, the key stays, and retry fires when it is time to read again.
func (r *Rotation) confirmedKEK(ctx context.Context, p membership.Follower, s *store.Snapshot) (want kek, retry <-chan time.Time) {
	now := r.Keys.State()
	if want = wantedKEK(s, now); want.version == now.KEKVersion {
		return want, nil
	}
	current, err := p.Read(ctx)
	if err != nil {
		r.Logger.DebugContext(ctx, "could not confirm the unlock key", "err", err, "retry", confirmRetry)
		return kek{version: now.KEKVersion}, time.After(confirmRetry)
	}
	return wantedKEK(current, now), nil
}

// wantedKEK returns the key that a manager's keystore should have according to s. A replica
// that is behind after a start does not replace a newer key.
func wantedKEK(s *store.Snapshot, now identity.State) kek {
	c := s.Cluster()
	if c == nil || c.KEKVersion <= now.KEKVersion {
		return kek{version: now.KEKVersion}
	}
	return kek{key: c.UnlockKey, version: c.KEKVersion}
}

// apply changes the keystore's key if its version is not the wanted one. A worker's
// version is 0.
func (r *Rotation) apply(ctx context.Context, want kek) (changed bool, err error) {
	switch now := r.Keys.State(); {
	case now.KEKVersion == want.version:
		return false, nil
	case len(want.key) > 0:
		err = r.Keys.Lock(want.key, want.version)
	default:
		err = r.Keys.Unlocked(want.version)
	}
	if err != nil {
		return false, fmt.Errorf("change the key that encrypts the keystore: %w", err)
	}
	if r.Changed != nil {
		r.Changed()
	}
	r.Logger.InfoContext(ctx, "changed the key that encrypts the keystore", "locked", len(want.key) > 0, "version", want.version)
	return true, nil
}

// reseal seals the node's files with the active DEK and then removes the older ones,
// unless there is only one.
func (r *Rotation) reseal(ctx context.Context, parts []membership.Sealed) error {
	if len(r.Keys.State().DEKs) == 1 {
		return nil // all files have the active one
	}
	began := time.Now()
	for _, p := range parts {
		if err := p.Reseal(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	// Only now: whatever is still sealed with an old DEK is lost with it.
	if err := r.Keys.RetireDEKs(); err != nil {
		return fmt.Errorf("remove old keys: %w", err)
	}
	r.Logger.InfoContext(ctx, "re-encrypted all files with the new key", "took", time.Since(began))
	return nil
}
