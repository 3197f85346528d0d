package crypt

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"skep/admin/config"
)

const (
	label, tokenKind = "SWARMDATA", "skep-tpm2"
	// minKey is the least number of characters in a key that a person chooses.
	minKey = 12
)

// Vault is an encrypted partition. Only one goroutine may use it at a time.
type Vault struct {
	volume *Volume
	// key is the volume's. It is nil while the partition is locked.
	key     []byte
	openTPM func() (TPM, error)
}

// ReadVault returns the locked vault on a device, or [ErrNoVolume].
func ReadVault(d Device, openTPM func() (TPM, error)) (*Vault, error) {
	volume, err := ReadVolume(d)
	if err != nil {
		return nil, err
	}
	return &Vault{volume: volume, openTPM: openTPM}, nil
}

// CreateWithKey makes an open vault that a person's key opens.
func CreateWithKey(d Device, key string) (*Vault, error) {
	if n := utf8.RuneCountInString(key); n < minKey {
		return nil, fmt.Errorf("the key is too short: it has %d characters, and must have at least %d", n, minKey)
	}
	v := &Vault{}
	v.volume, v.key = NewVolume(d, label)
	if _, err := v.volume.AddKey(v.key, key, ChosenKey); err != nil {
		return nil, err
	}
	if err := v.volume.Save(); err != nil {
		return nil, err
	}
	return v, nil
}

// CreateWithTPM makes an open vault that the TPM and a recovery key open.
func CreateWithTPM(d Device, openTPM func() (TPM, error)) (*Vault, error) {
	v := &Vault{openTPM: openTPM}
	v.volume, v.key = NewVolume(d, label)
	if _, err := v.volume.AddKey(v.key, v.RecoveryKey(), RandomKey); err != nil {
		return nil, err
	}
	// Seal saves the header, with both keys. If the TPM fails, the device still has no volume.
	if err := v.Seal(false); err != nil {
		return nil, err
	}
	return v, nil
}

// Mode says what opens the vault, in the words of the node file.
func (v *Vault) Mode() string {
	if sealed, _ := v.volume.Token(tokenKind); sealed != nil {
		return config.ByTPM
	}
	return config.ByKey
}

// Key returns the key of the data, or nil while the vault is locked.
func (v *Vault) Key() []byte { return v.key }

// RecoveryKey returns the recovery key of an open vault: 160 bits, in groups of four characters. It is
// derived from the volume's key, so it is stored nowhere, and can be shown again after any start.
func (v *Vault) RecoveryKey() string {
	mac := hmac.New(sha256.New, v.key)
	mac.Write([]byte("skep recovery key"))
	var groups []string
	for group := range slices.Chunk([]byte(base32.StdEncoding.EncodeToString(mac.Sum(nil)[:20])), 4) {
		groups = append(groups, strings.ToLower(string(group)))
	}
	return strings.Join(groups, "-")
}

// OpenWithKey opens the vault with a person's key or the recovery key.
func (v *Vault) OpenWithKey(key string) error {
	// A recovery key is typed by hand, so case and surrounding space do not matter. A key that a person
	// has chosen, or has added with cryptsetup, must match exactly.
	normalized := strings.ToLower(strings.TrimSpace(key))
	mayBeRecoveryKey := normalized != key && v.Mode() == config.ByTPM
	if mayBeRecoveryKey {
		if err := v.unlock(normalized); err == nil {
			return nil
		}
	}
	return v.unlock(key)
}

// unlock leaves the vault as it is if the key is wrong.
func (v *Vault) unlock(key string, slots ...string) error {
	volumeKey, err := v.volume.Unlock(key, slots...)
	if err == nil {
		v.key = volumeKey
	}
	return err
}

// OpenWithTPM opens the vault with the sealed key. anyState is that of the last [Vault.Seal].
func (v *Vault) OpenWithTPM() (anyState bool, err error) {
	t, err := v.openTPM()
	if err != nil {
		return false, err
	}
	defer func() { _ = t.Close() }()
	sealed, slot := v.volume.Token(tokenKind)
	key, anyState, err := t.Unseal(sealed)
	if err == nil {
		err = v.unlock(string(key), slot)
	}
	return anyState, err
}

// Seal replaces the TPM's key by one for the present Secure Boot state, or for any state. It makes a new
// key, and does not seal the old one again: a saved copy of a token for any state would open it for ever.
func (v *Vault) Seal(anyState bool) error {
	if v.key == nil {
		return errors.New("the data partition is locked")
	}
	t, err := v.openTPM()
	if err != nil {
		return err
	}
	defer func() { _ = t.Close() }()
	key := rand.Text() + rand.Text()
	sealed, err := t.Seal([]byte(key), anyState)
	if err != nil {
		return err
	}
	slot, err := v.volume.AddKey(v.key, key, RandomKey)
	if err != nil {
		return err
	}
	// One write of the header adds the new keyslot and token, and removes the former ones. After a power cut
	// the TPM opens the volume with either the old key or the new.
	_, former := v.volume.Token(tokenKind)
	v.volume.SetToken(tokenKind, slot, sealed)
	if former != "" {
		return v.volume.RemoveKey(former)
	}
	return v.volume.Save() // this is the first key, or cryptsetup has removed the former keyslot
}
