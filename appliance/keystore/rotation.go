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
	// resealRetry is the pause after a failed attempt to re-encrypt the files.
	resealRetry = 10 * time.Second
	// confirmRetry is the pause after the leader did not confirm a new key.
	confirmRetry = time.Second
)

// Rotation keeps the node's keystore in line with the swarm's autolock setting. With autolock, a manager's keystore
// is locked with the swarm's unlock key. A worker's is never locked.
//
// The node's files are encrypted ("sealed") with a data encryption key (DEK) from the keystore, and the keystore with
// a key encryption key (KEK), which with autolock is the unlock key. An old version of the keystore may survive in
// free blocks of the disk, so every new KEK comes with a new DEK. Rotation then re-encrypts all files and deletes the
// old DEK.
//
// Every file that is encrypted with the keyring must therefore have a [membership.Sealed], here or in the membership.
// A file without one becomes unreadable at the first rotation.
type Rotation struct {
	Keys *identity.Keystore
	// Parts are the encrypted files that the node has in any role.
	Parts []membership.Sealed
	// Changed is called when Run starts, and after each change of the keystore's key. It may be nil.
	Changed func()
	Logger  *slog.Logger
}

// Run applies key changes for as long as the node is in a swarm. p is the store on a manager, and nil on a worker.
// parts are the membership's encrypted files. Run calls stale, which must not block, when the node's TLS key must be
// replaced.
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
			// The old DEK is kept, so nothing is lost. Ignore changes of the store until the retry, or a busy swarm
			// would cause a retry loop.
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

// confirmedKEK returns the key that a manager's keystore should have.
//
// A replica that is catching up replays old unlock keys, which the operator may have thrown away. Locking the
// keystore with one of them could lock the operator out. So a new key in s is not used directly: it only triggers a
// read of the current state. If that read fails, the key is unchanged, and retry fires when it is time to read again.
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

// wantedKEK returns the key that a manager's keystore should have according to s. After a restart s may be older than
// the keystore, and then the keystore's key is kept.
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

// reseal re-encrypts the node's files with the active DEK, and then deletes the older DEKs.
func (r *Rotation) reseal(ctx context.Context, parts []membership.Sealed) error {
	if len(r.Keys.State().DEKs) == 1 {
		return nil // no rotation is in progress
	}
	began := time.Now()
	for _, p := range parts {
		if err := p.Reseal(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	// This must come last: a file that is still encrypted with an old DEK would become unreadable.
	if err := r.Keys.RetireDEKs(); err != nil {
		return fmt.Errorf("remove old keys: %w", err)
	}
	r.Logger.InfoContext(ctx, "re-encrypted all files with the new key", "took", time.Since(began))
	return nil
}
