package identity

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"skep/pki/seal"
)

// Names in the data directory.
const (
	keystoreName = "keystore"
	kekName      = "kek"
	// lockedName is an empty file that tells a locked keystore from one whose KEK
	// was lost: the file kekName is missing in both cases. It is created before
	// autolock is turned on, and removed after autolock is turned off.
	lockedName = "locked"
)

// maxKeystore limits the size of the keystore's file in bytes.
const maxKeystore = 1 << 20

// ErrLocked is returned if only the unlock key opens the keystore.
var ErrLocked = errors.New("keystore is locked")

// LostKeyError is returned if the file with the keystore's key is missing or
// damaged, and there is no sign that the keystore was locked. It is an
// [ErrLocked], because an unlock key may still exist.
type LostKeyError struct {
	// Reason names the file and the problem.
	Reason string
}

func (e *LostKeyError) Error() string { return e.Reason }

// Unwrap returns [ErrLocked].
func (*LostKeyError) Unwrap() error { return ErrLocked }

// ErrWrongKey is returned for a key that does not open the keystore.
var ErrWrongKey = errors.New("invalid key provided")

// ErrFormat is returned for a data directory whose format this program does not
// support, because a newer one wrote it.
var ErrFormat = errors.New("data directory was written by another version of skep")

// Keystore is the open keystore of a data directory. No other process can open it
// meanwhile. It is safe for concurrent use.
//
// There are two levels of keys. The data encryption keys (DEKs) in the keystore
// encrypt ("seal") the node's other files. The key encryption key (KEK) encrypts
// the keystore, and is normally in a file beside it. With autolock the keystore
// is "locked": the KEK is the swarm's unlock key and is not stored beside it.
type Keystore struct {
	folder               // holds a file lock on the directory, unrelated to autolock
	ring   *seal.Keyring // over state.DEKs

	mu    sync.Mutex // guards what follows, and the files
	kek   seal.Secret
	state State
}

// Open opens the keystore in dir, or creates one for a node that is in no swarm.
// dir must exist. If the keystore is locked, the error is [ErrLocked], and
// [Unlock] opens it.
func Open(dir string) (*Keystore, error) {
	return open(dir, (*Keystore).fill)
}

// fill loads the keystore with the KEK from its file, or creates the keystore. An
// unusable KEK is not an error at once, because a new or locked keystore needs no
// such file. reason keeps the problem for the [LostKeyError].
func (k *Keystore) fill() error {
	kek, reason := k.read(kekName)
	switch {
	case errors.Is(reason, os.ErrNotExist):
		reason = fmt.Errorf("%s is missing", k.path(kekName))
	case reason != nil:
		return fmt.Errorf("%s: %w", k.path(kekName), reason)
	case len(kek) == seal.KeySize:
		k.kek = kek
	default: // or incomplete: a crash interrupted its creation
		reason = fmt.Errorf("%s is damaged: it has %d bytes and not %d", k.path(kekName), len(kek), seal.KeySize)
	}
	sealed, err := k.read(keystoreName)
	if errors.Is(err, os.ErrNotExist) {
		return k.create()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", k.path(keystoreName), err)
	}
	if k.kek != nil {
		err := k.load(sealed)
		if err == nil {
			return k.unmark() // left by a crash
		}
		if !errors.Is(err, seal.ErrNoKey) {
			return err
		}
		// The key in the file is from before the lock, or from an unlocking that
		// was interrupted.
		reason = fmt.Errorf("the key in %s does not decrypt %s", k.path(kekName), k.path(keystoreName))
	}
	if _, err := k.root.Stat(lockedName); err == nil {
		return ErrLocked
	}
	return &LostKeyError{Reason: reason.Error()}
}

// Exists reports whether there is a keystore in dir, open or locked.
func Exists(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, keystoreName))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Unlock opens the locked keystore in dir. The error for a wrong key is
// [ErrWrongKey]. Autolock stays on, so the next start needs the key again;
// [Keystore.Unlocked] turns it off.
func Unlock(dir string, key seal.Secret) (*Keystore, error) {
	return open(dir, func(k *Keystore) error {
		sealed, err := k.read(keystoreName)
		if err != nil {
			return err
		}
		k.kek = key
		if err := k.load(sealed); errors.Is(err, seal.ErrNoKey) {
			return ErrWrongKey
		} else if err != nil {
			return err
		}
		// A crash in Lock may have left the old key.
		_ = k.mark() // ignore the error: the node must be unlocked anyway
		return k.remove(kekName)
	})
}

// Abandon replaces a locked keystore by a new one, for a node that has left its
// swarm. Everything that the old keystore's keys sealed is lost for good.
func Abandon(dir string) (*Keystore, error) {
	return open(dir, func(k *Keystore) error {
		return k.unlock(State{DEKs: []seal.Secret{seal.NewSecret()}, Left: true})
	})
}

func open(dir string, fill func(*Keystore) error) (*Keystore, error) {
	f, err := openFolder(dir)
	if err != nil {
		return nil, fmt.Errorf("open keystore: %w", err)
	}
	k := &Keystore{folder: f}
	if err = lockDir(f.dir); err != nil {
		_ = k.Close()
		return nil, fmt.Errorf("open keystore: another process uses %s: %w", dir, err)
	}
	if err = fill(k); err != nil {
		_ = k.Close()
		return nil, fmt.Errorf("open keystore: %w", err)
	}
	if k.ring, err = seal.NewKeyring(k.state.DEKs[0], k.state.DEKs[1:]...); err != nil {
		_ = k.Close()
		return nil, fmt.Errorf("open keystore: %w", err)
	}
	return k, nil
}

// create creates the keystore of a new node.
func (k *Keystore) create() error {
	if k.kek == nil {
		k.kek = seal.NewSecret()
		if err := k.replace(kekName, k.kek); err != nil {
			return err
		}
	}
	return k.save(k.kek, State{DEKs: []seal.Secret{seal.NewSecret()}})
}

// load decrypts the content of the keystore's file with k.kek.
func (k *Keystore) load(sealed []byte) error {
	ring, err := keystoreRing(k.kek)
	if err != nil {
		return err
	}
	var s State
	err = decrypt(ring, "keystore", sealed, &s)
	if err == nil && len(s.DEKs) == 0 {
		err = errors.New("the file contains no keys")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", k.path(keystoreName), err)
	}
	k.state = s
	return nil
}

// Close lets other processes open the keystore.
func (k *Keystore) Close() error { return k.close() }

// State returns a copy of the keystore's content.
func (k *Keystore) State() State {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state.clone()
}

// UnlockKey returns the key that [Unlock] needs. It is nil if the keystore opens by itself.
func (k *Keystore) UnlockKey() seal.Secret {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.state.Locked {
		return nil
	}
	return slices.Clone(k.kek)
}

// Keyring returns the keyring with the node's keys. It is updated when they are
// rotated.
func (k *Keystore) Keyring() *seal.Keyring { return k.ring }

// Update changes the keystore. When it returns nil, the change is on the disk. If
// change returns an error, nothing was changed. After an error of the disk the
// process must end, because the content of the disk is unknown.
//
// Changes to DEKs, Locked, KEKVersion and StaleKey are ignored. A new Key clears
// StaleKey.
func (k *Keystore) Update(change func(*State) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := k.state.clone()
	if err := change(&next); err != nil {
		return err
	}
	next.DEKs, next.Locked, next.KEKVersion = k.state.clone().DEKs, k.state.Locked, k.state.KEKVersion
	next.StaleKey = k.state.StaleKey && bytes.Equal(next.Key, k.state.Key)
	return k.save(k.kek, next)
}

// RetireDEKs removes all sealing keys but the active one. What they sealed is
// lost.
func (k *Keystore) RetireDEKs() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := k.state.clone()
	next.DEKs = next.DEKs[:1]
	if err := k.save(k.kek, next); err != nil {
		return err
	}
	k.ring.Retire()
	return nil
}

// Lock makes key, an unlock key, the only one that opens the keystore. The node
// works on until it is restarted. An older version of the keystore's file may
// still be in free blocks of the disk, so the keys in it must be replaced: there
// is a new DEK, and the node's TLS key is marked as stale.
//
// version is the swarm's KEKVersion for this key. It is stored so that the caller
// can tell later whether the swarm has a newer key.
func (k *Keystore) Lock(key seal.Secret, version uint64) error {
	if len(key) != seal.KeySize {
		return fmt.Errorf("lock keystore: invalid key length of %d bytes", len(key))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	next := k.renewed()
	next.Locked, next.KEKVersion = true, version
	if err := k.mark(); err != nil {
		return fmt.Errorf("lock keystore: %w", err)
	}
	// After a crash in between, the old key is left and opens nothing.
	if err := k.save(key, next); err != nil {
		return err
	}
	k.ring.Rotate(next.DEKs[0])
	return k.remove(kekName)
}

// Unlocked turns autolock off: the keystore opens by itself again. The keys are
// replaced as in Lock. If the keystore was not locked, only the version changes.
func (k *Keystore) Unlocked(version uint64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.state.Locked {
		next := k.state.clone()
		next.KEKVersion = version
		return k.save(k.kek, next)
	}
	next := k.renewed()
	next.Locked, next.KEKVersion = false, version
	if err := k.unlock(next); err != nil {
		return err
	}
	k.ring.Rotate(next.DEKs[0])
	return nil
}

// Forget removes the node's membership in its swarm for good. The keystore then
// opens by itself.
func (k *Keystore) Forget() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := State{DEKs: k.state.clone().DEKs, Left: true}
	if !k.state.Locked {
		return k.save(k.kek, next)
	}
	return k.unlock(next)
}

// renewed returns a copy of the state with a new active DEK, and with the node's
// TLS key marked as stale.
func (k *Keystore) renewed() State {
	next := k.state.clone()
	next.DEKs = append([]seal.Secret{seal.NewSecret()}, next.DEKs...)
	next.StaleKey = len(next.Key) > 0
	return next
}

// unlock writes a new KEK to its file and then saves next under that KEK. The
// keystore must be locked, so that the unlock key still opens it after a crash
// between the two writes. Otherwise the first write would destroy its only key.
func (k *Keystore) unlock(next State) error {
	kek := seal.NewSecret()
	if err := k.replace(kekName, kek); err != nil {
		return fmt.Errorf("write keystore: %w", err)
	}
	if err := k.save(kek, next); err != nil {
		return err
	}
	_ = k.unmark() // or at the next start
	return nil
}

// mark records that the keystore is locked.
func (k *Keystore) mark() error {
	if _, err := k.root.Stat(lockedName); err == nil {
		return nil
	}
	return k.replace(lockedName, nil)
}

func (k *Keystore) unmark() error {
	if _, err := k.root.Stat(lockedName); err != nil {
		return nil //nolint:nilerr // there is none
	}
	return k.remove(lockedName)
}

// save writes the state under a key and makes both current.
func (k *Keystore) save(kek seal.Secret, next State) error {
	ring, err := keystoreRing(kek)
	if err != nil {
		return fmt.Errorf("write keystore: %w", err)
	}
	b, err := encrypt(ring, "keystore", next)
	if err != nil {
		return fmt.Errorf("write keystore: %w", err)
	}
	if err := k.replace(keystoreName, b); err != nil {
		return fmt.Errorf("write keystore: %w", err)
	}
	k.kek, k.state = kek, next
	return nil
}
