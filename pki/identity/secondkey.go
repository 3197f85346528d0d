package identity

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"

	"skep/pki/seal"
)

// While a new unlock key is on its way to the operator, nobody knows which key the operator will have after a power
// cut. So both must open the keystore. The keystore stays sealed with the previous key, and a second file has that key,
// sealed with the new one. A copy of that file in free disk blocks reveals only a key that has been replaced.

// secondKeyName is the file with the KEK, sealed with the second unlock key.
const secondKeyName = "kek-next"

// AcceptSecondKey lets key open a locked keystore too, until the KEK changes. With nil, only the KEK opens it.
func (k *Keystore) AcceptSecondKey(key seal.Secret) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if bytes.Equal(key, k.second) {
		return nil
	}
	if key == nil {
		return k.dropSecondKey()
	}
	ring, err := keystoreRing(key)
	if err != nil {
		return err
	}
	if err := k.replace(secondKeyName, ring.Seal(seal.Domain(secondKeyName), k.kek)); err != nil {
		return fmt.Errorf("write %s: %w", k.path(secondKeyName), err)
	}
	k.second, k.secondGiven = key, false
	return nil
}

// SecondKey returns the key of [Keystore.AcceptSecondKey]. After a restart it is nil, unless it opened the keystore.
func (k *Keystore) SecondKey() seal.Secret {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.second)
}

// dropSecondKey removes a file that the operator does not need: it has a copy of a KEK that the operator has, or that
// has been replaced.
func (k *Keystore) dropSecondKey() error {
	k.second, k.secondGiven = nil, false
	return k.remove(secondKeyName)
}

// loadWithSecondKey is load for the second unlock key. It returns [seal.ErrNoKey] for any other key.
func (k *Keystore) loadWithSecondKey(sealed []byte, key seal.Secret) error {
	sealedKEK, err := k.read(secondKeyName)
	if errors.Is(err, os.ErrNotExist) {
		return seal.ErrNoKey
	}
	if err != nil {
		return err
	}
	ring, err := keystoreRing(key)
	if err != nil {
		return err
	}
	if k.kek, err = ring.Open(seal.Domain(secondKeyName), sealedKEK); err != nil {
		return seal.ErrNoKey // also if the file is damaged: the previous key still works
	}
	k.second, k.secondGiven = key, true
	return k.load(sealed)
}
