package keystore

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"time"

	"skep/appliance/membership"
	"skep/appliance/membership/managerrole"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/object"
	"skep/store/unlockkey"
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

	// pending is the last pending key for which Run has asked the other managers for the key in effect.
	pending seal.Secret
}

// Run applies key changes for as long as the node is in a swarm. p is the store on a manager, and nil on a worker.
// parts are the membership's encrypted files. Run calls stale, which must not block, when the node's TLS key must be
// replaced.
func (r *Rotation) Run(ctx context.Context, p membership.Follower, stale func(), parts ...membership.Sealed) error {
	parts = append(parts, r.Parts...)
	r.pending = nil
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
		if p != nil && changed {
			p.ReportKeys()
		}
		switch {
		case managerrole.IsDiskFull(err):
			// The keys that opened the keystore still do, and the swarm knows which those are.
			r.Logger.WarnContext(ctx, "could not change the key that encrypts the keystore", "err", err, "retry", resealRetry)
			storeChanged = nil
			retry = time.After(resealRetry)
		case err != nil:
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
// keystore opens by itself. second is the swarm's pending key, which opens a locked keystore too.
type kek struct {
	key, second seal.Secret
	version     uint64
}

func (k kek) equal(other kek) bool {
	return k.version == other.version && bytes.Equal(k.key, other.key) && bytes.Equal(k.second, other.second)
}

func (r *Rotation) current() kek {
	return kek{key: r.Keys.UnlockKey(), second: r.Keys.SecondKey(), version: r.Keys.State().KEKVersion}
}

// confirmedKEK returns the keys that a manager's keystore should have.
//
// A replica that is catching up replays old unlock keys, which the operator may have thrown away. Locking the
// keystore with one of them could lock the operator out. So a new key in s is not used directly: it only triggers a
// read of the current state. If that read fails, the keys are unchanged, and retry fires when it is time to read again.
func (r *Rotation) confirmedKEK(ctx context.Context, p membership.Follower, s *store.Snapshot) (want kek, retry <-chan time.Time) {
	now := r.current()
	if c := s.Cluster(); c == nil || r.isSettled(c, now) {
		return now, nil
	}
	retryLater := func(err error) (kek, <-chan time.Time) {
		r.Logger.DebugContext(ctx, "could not confirm the unlock key", "err", err, "retry", confirmRetry)
		return now, time.After(confirmRetry)
	}
	s, err := p.Read(ctx)
	if err != nil {
		return retryLater(err)
	}
	c := s.Cluster()
	switch {
	case c.Epoch < r.Keys.State().Epoch:
		// A forced recovery has yet to be stored. Its log may have been damaged, and then it stores this disk's key.
		return now, nil
	case !unlockkey.Pending(c):
		return kek{key: c.UnlockKey, version: c.KEKVersion}, nil
	case bytes.Equal(now.key, c.UnlockKey):
		// The operator has unlocked this manager with the pending key, and so has received it.
		tx := store.Begin(s)
		unlockkey.Confirm(tx, now.key)
		if _, err = p.Propose(ctx, tx); err != nil {
			return retryLater(err)
		}
		return now, nil // that change wakes the loop
	}
	// The store no longer has the key that is in effect. A manager that has just joined, or has missed the previous
	// rotation, gets it from the others.
	want = now
	if key, version := p.KeyOfOthers(ctx); version > now.version {
		want = kek{key: key, version: version}
	}
	r.pending = c.UnlockKey
	if len(want.key) > 0 && !bytes.Equal(want.key, c.UnlockKey) {
		want.second = c.UnlockKey
	}
	return want, nil
}

// isSettled reports whether the keystore has the keys that c asks for.
func (r *Rotation) isSettled(c *object.Cluster, now kek) bool {
	switch {
	case !unlockkey.Pending(c):
		return now.equal(kek{key: c.UnlockKey, version: c.KEKVersion})
	case len(now.key) == 0:
		return bytes.Equal(r.pending, c.UnlockKey)
	}
	return bytes.Equal(now.second, c.UnlockKey) && !bytes.Equal(now.key, c.UnlockKey)
}

// apply gives the keystore the wanted keys. changed is also set if only a part of that has succeeded.
func (r *Rotation) apply(ctx context.Context, want kek) (changed bool, err error) {
	now := r.current()
	if now.equal(want) {
		return false, nil
	}
	switch {
	case now.version == want.version && bytes.Equal(now.key, want.key):
	case len(want.key) > 0:
		err = r.Keys.Lock(want.key, want.version)
	default:
		err = r.Keys.Unlocked(want.version)
	}
	if err == nil {
		err = r.Keys.AcceptSecondKey(want.second)
	}
	if changed = !now.equal(r.current()); changed && r.Changed != nil {
		r.Changed()
	}
	if err != nil {
		r.pending = nil // so that the next pass tries again
		return changed, fmt.Errorf("change the key that encrypts the keystore: %w", err)
	}
	r.Logger.InfoContext(ctx, "changed the key that encrypts the keystore", "locked", len(want.key) > 0, "version", want.version, "second", want.second != nil)
	return changed, nil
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
