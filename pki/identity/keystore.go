package identity

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skep/pki/seal"
)

// Names in the data directory.
const (
	keystoreName = "keystore"
	kekName      = "kek"
	// lockedName is an empty marker file that distinguishes a locked keystore from one whose KEK was lost, since the
	// file kekName is missing in both cases. It is created before autolock is turned on, and removed after autolock
	// is turned off.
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

// ErrFormat is returned for a data directory that a newer version of Skep wrote, in a format that this one cannot
// read.
var ErrFormat = errors.New("data directory was written by another version of skep")

// Keystore is the open keystore of a data directory. No other process can open it
// meanwhile. It is safe for concurrent use.
//
// There are two levels of keys. The data encryption keys (DEKs) in the keystore encrypt ("seal") the node's other
// files. The key encryption key (KEK) encrypts the keystore, and is normally in a file next to it. With autolock the
// keystore is "locked": the KEK is the swarm's unlock key, and that file does not exist.
type Keystore struct {
	directory               // holds a file lock on the directory, unrelated to autolock
	ring      *seal.Keyring // over state.DEKs

	mu    mutex // guards what follows, and the files
	kek   seal.Secret
	state State
	// second is another key that opens a locked keystore, or nil. secondGiven is set if the operator has entered it.
	second      seal.Secret
	secondGiven bool
}

// Open opens the keystore in dir, or creates one for a node that is in no swarm.
// dir must exist. If the keystore is locked, the error is [ErrLocked], and
// [Unlock] opens it.
func Open(dir string) (*Keystore, error) {
	return open(dir, (*Keystore).loadOrCreate)
}

// loadOrCreate loads the keystore with the KEK from its file, or creates a keystore if there is none. A missing or
// damaged KEK file is not an error by itself, because a new or locked keystore has no such file. reason remembers the
// problem, in case it turns out to be a [LostKeyError].
func (k *Keystore) loadOrCreate() error {
	kek, reason := k.read(kekName)
	switch {
	case errors.Is(reason, os.ErrNotExist):
		reason = fmt.Errorf("%s is missing", k.path(kekName))
	case reason != nil:
		return fmt.Errorf("%s: %w", k.path(kekName), reason)
	case len(kek) == seal.KeySize:
		k.kek = kek
	default: // damaged, or a crash interrupted its creation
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
			return k.unmarkLocked() // the keystore is not locked, so any marker was left by a crash
		}
		if !errors.Is(err, seal.ErrNoKey) {
			return err
		}
		// The KEK file is out of date: a crash interrupted turning autolock on or off.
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
		if err = k.load(sealed); errors.Is(err, seal.ErrNoKey) {
			err = k.loadWithSecondKey(sealed, key)
		}
		if errors.Is(err, seal.ErrNoKey) {
			return ErrWrongKey
		} else if err != nil {
			return err
		}
		// A crash during Lock may have left the old KEK file. It no longer opens anything, so it is safe to remove.
		_ = k.markLocked() // ignore the error: the node must be unlocked anyway
		return k.remove(kekName)
	})
}

// Abandon replaces a locked keystore with a new one, for a node that leaves its swarm without the unlock key.
// Everything that was encrypted with the old keystore's keys is lost permanently.
func Abandon(dir string) (*Keystore, error) {
	return open(dir, func(k *Keystore) error {
		return k.saveWithNewKEK(State{DEKs: []seal.Secret{seal.NewSecret()}, Left: true})
	})
}

// open locks dir against other processes, and calls load to set the keystore's KEK and state.
func open(dir string, load func(*Keystore) error) (*Keystore, error) {
	f, err := openDirectory(dir)
	if err != nil {
		return nil, fmt.Errorf("open keystore: %w", err)
	}
	k := &Keystore{directory: f, mu: make(mutex, 1)}
	if err = lockDir(f.dir); err != nil {
		_ = k.Close()
		return nil, fmt.Errorf("open keystore: another process uses %s: %w", dir, err)
	}
	if err = load(k); err != nil {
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

// UnlockKey returns a key for [Unlock] that the operator has had. It is nil if the keystore opens by itself.
func (k *Keystore) UnlockKey() seal.Secret {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case !k.state.Locked:
		return nil
	case k.secondGiven:
		return slices.Clone(k.second)
	}
	return slices.Clone(k.kek)
}

// Keyring returns the keyring with the node's keys. It is updated when they are
// rotated.
func (k *Keystore) Keyring() *seal.Keyring { return k.ring }

// Update changes the keystore. When it returns nil, the change is durable. If change returns an error, nothing was
// changed. After an I/O error the process must exit, because it is unknown which state is on the disk.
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
	next.DEKs = k.state.clone().DEKs
	next.Locked = k.state.Locked
	next.KEKVersion = k.state.KEKVersion
	next.StaleKey = k.state.StaleKey && bytes.Equal(next.Key, k.state.Key)
	return k.save(k.kek, next)
}

// RetireDEKs deletes all DEKs except the active one. Data that is still encrypted with them becomes unreadable, so
// the caller must re-encrypt it first.
func (k *Keystore) RetireDEKs() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.resealNextKey(); err != nil {
		return err
	}
	next := k.state.clone()
	next.DEKs = next.DEKs[:1]
	if err := k.save(k.kek, next); err != nil {
		return err
	}
	k.ring.Retire()
	return nil
}

// Lock turns autolock on, or changes the unlock key: from now on only key opens the keystore. The node keeps running
// until it is restarted. An older version of the keystore's file may still be in free blocks of the disk, so the keys
// in it must be replaced: Lock adds a new DEK, and marks the node's TLS key as stale.
//
// version is the swarm's KEKVersion for this key. It is stored so that the caller
// can tell later whether the swarm has a newer key.
func (k *Keystore) Lock(key seal.Secret, version uint64) error {
	if len(key) != seal.KeySize {
		return fmt.Errorf("lock keystore: invalid key length of %d bytes", len(key))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	next := k.withNewDEK()
	next.Locked, next.KEKVersion = true, version
	if err := k.markLocked(); err != nil {
		return fmt.Errorf("lock keystore: %w", err)
	}
	// Save before removing the old KEK file. A crash between the two leaves a file that no longer opens anything,
	// whereas the opposite order could leave a keystore that no key opens.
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
	next := k.withNewDEK()
	next.Locked, next.KEKVersion = false, version
	if err := k.saveWithNewKEK(next); err != nil {
		return err
	}
	k.ring.Rotate(next.DEKs[0])
	return nil
}

// Forget permanently erases the node's swarm identity, and turns autolock off. It keeps the DEKs, so the node's other
// files stay readable.
func (k *Keystore) Forget() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := State{DEKs: k.state.clone().DEKs, Left: true}
	if !k.state.Locked {
		return k.save(k.kek, next)
	}
	return k.saveWithNewKEK(next)
}

// withNewDEK returns a copy of the state with a new active DEK, and with the node's TLS key marked as stale.
func (k *Keystore) withNewDEK() State {
	next := k.state.clone()
	next.DEKs = append([]seal.Secret{seal.NewSecret()}, next.DEKs...)
	next.StaleKey = len(next.Key) > 0
	return next
}

// saveWithNewKEK writes a new KEK to its file and then saves next under that KEK. The keystore must be locked, so
// that the unlock key still opens it after a crash between the two writes. Otherwise the first write would destroy
// its only key.
func (k *Keystore) saveWithNewKEK(next State) error {
	kek := seal.NewSecret()
	if err := k.replace(kekName, kek); err != nil {
		return fmt.Errorf("write keystore: %w", err)
	}
	if err := k.save(kek, next); err != nil {
		return err
	}
	_ = k.unmarkLocked() // on failure, the next start removes the marker
	return nil
}

// markLocked creates the marker file of a locked keystore.
func (k *Keystore) markLocked() error {
	if _, err := k.root.Stat(lockedName); err == nil {
		return nil
	}
	return k.replace(lockedName, nil)
}

func (k *Keystore) unmarkLocked() error {
	if _, err := k.root.Stat(lockedName); err != nil {
		return nil //nolint:nilerr // there is none
	}
	return k.remove(lockedName)
}

// save encrypts next with kek and writes it. On success, both become the keystore's current values.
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
	isNewKEK := !bytes.Equal(kek, k.kek)
	k.kek, k.state = kek, next
	if isNewKEK {
		_ = k.dropSecondKey() // a file that remains has the previous KEK, which opens nothing
	}
	return nil
}
