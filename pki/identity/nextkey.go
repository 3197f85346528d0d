package identity

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"

	"skep/pki"
	"skep/pki/seal"
)

// The swarm records the key of a new certificate before it responds, and then accepts no other from a node that missed
// a CA rotation. A node that lost that key could never return. So the key is stored first, and every attempt uses it.
// It has a file of its own, because the previous release rejects a keystore with a field that it does not know.

// nextKeyName is the file with the key of the node's next certificate, sealed with a DEK.
const nextKeyName = "next-key"

type nextKey struct {
	Key seal.Secret `cbor:"key"`
	// DEK identifies the DEK that was active when Key was made. Key is stale once another is; see [State.StaleKey].
	DEK []byte `cbor:"dek"`
}

// NextKey returns the private key for the node's next certificate, in PEM, or nil if no renewal has begun.
func (k *Keystore) NextKey() (seal.Secret, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	next, err := k.readNextKey()
	return next.Key, err
}

// CreateNextKey durably stores a new [Keystore.NextKey], and returns it.
func (k *Keystore) CreateNextKey() (seal.Secret, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return key, k.writeNextKey(nextKey{Key: key, DEK: k.activeDEK()})
}

// FinishRenewal makes [Keystore.NextKey] the node's key, with its certificate and the roots to trust. It can be
// repeated after an error.
func (k *Keystore) FinishRenewal(certificate, roots []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next, err := k.readNextKey()
	if err != nil {
		return err
	}
	if next.Key == nil {
		return fmt.Errorf("%s is missing or damaged", k.path(nextKeyName))
	}
	state := k.state.clone()
	state.Key, state.Certificate, state.Roots = next.Key, certificate, roots
	state.StaleKey = !bytes.Equal(next.DEK, k.activeDEK())
	if err := k.save(k.kek, state); err != nil {
		return err
	}
	_ = k.remove(nextKeyName) // the keystore has the key, and the file no longer decrypts
	return nil
}

// readNextKey returns the zero value if the file is missing or does not decrypt, as when an earlier key has left it.
func (k *Keystore) readNextKey() (next nextKey, err error) {
	sealed, err := k.read(nextKeyName)
	if errors.Is(err, os.ErrNotExist) {
		return nextKey{}, nil
	}
	if err != nil {
		return nextKey{}, fmt.Errorf("read the key for the next certificate: %w", err)
	}
	if isOwn := decrypt(k.ring, k.nextKeyDomain(), sealed, &next) == nil; !isOwn {
		return nextKey{}, nil
	}
	return next, nil
}

func (k *Keystore) writeNextKey(next nextKey) error {
	sealed, err := encrypt(k.ring, k.nextKeyDomain(), next)
	if err == nil {
		err = k.replace(nextKeyName, sealed)
	}
	if err != nil {
		return fmt.Errorf("store the key for the next certificate: %w", err)
	}
	return nil
}

// resealNextKey encrypts the file, if there is one, with the active DEK.
func (k *Keystore) resealNextKey() error {
	next, err := k.readNextKey()
	if err != nil || next.Key == nil {
		return err
	}
	return k.writeNextKey(next)
}

// nextKeyDomain ties the file to the key that it replaces, so one write of the keystore ends a renewal.
func (k *Keystore) nextKeyDomain() string {
	return fmt.Sprintf("%s after %x", nextKeyName, sha256.Sum256(k.state.Key))
}

func (k *Keystore) activeDEK() []byte { return k.state.DEKs[0].Derive("skep DEK identifier") }
