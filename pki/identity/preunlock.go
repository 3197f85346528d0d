package identity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"skep/pki"
	"skep/pki/seal"
)

// Names in the data directory.
const (
	preUnlockName    = "front"
	preUnlockKeyName = "front.key"
)

// serverLife is the validity of the self-signed server certificate. Clients pin
// it, so it is long.
const serverLife = 10 * 365 * 24 * time.Hour

// PreUnlockIdentity is what a node uses towards its operator while its keystore
// is locked: the certificate of its admin API, and a key that seals the audit log
// of that time. Its own key lies beside it on the disk: a thief of the whole disk
// can impersonate the node to its operator, but opens nothing else with it.
type PreUnlockIdentity struct {
	folder
	ring       *seal.Keyring
	machineKey *ecdsa.PrivateKey
	state      server
	lost       string
}

// server is the certificate, in PEM, of the admin API on tcp. It is used when the
// node file has none.
type server struct {
	Key         seal.Secret `cbor:"key"`
	Certificate []byte      `cbor:"certificate"`
}

// OpenPreUnlock opens the pre-unlock identity in dir, or makes one. Only one
// process may have it open.
func OpenPreUnlock(dir string) (*PreUnlockIdentity, error) {
	at, err := openFolder(dir)
	if err != nil {
		return nil, fmt.Errorf("open pre-unlock identity: %w", err)
	}
	f := &PreUnlockIdentity{folder: at}
	if err := f.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open pre-unlock identity: %w", err), f.close())
	}
	return f, nil
}

// open sets a damaged file aside and makes a new one. The operator then sees a new
// certificate, which is better than a node that cannot be reached. A certificate that
// does not open may be whole, and only its key damaged or lost.
func (f *PreUnlockIdentity) open() error {
	key, err := f.read(preUnlockKeyName)
	fresh := errors.Is(err, os.ErrNotExist)
	if err != nil && !fresh {
		return fmt.Errorf("%s: %w", f.path(preUnlockKeyName), err)
	}
	if !fresh && (len(key) != seal.KeySize || bytes.Count(key, []byte{0}) == len(key)) {
		f.lose(preUnlockKeyName, fmt.Errorf("it has %d bytes instead of %d, or contains only zeros", len(key), seal.KeySize))
		if err = f.setAside(preUnlockKeyName); err != nil {
			return err
		}
		fresh = true
	}
	if fresh {
		key = seal.NewSecret()
		if err = f.replace(preUnlockKeyName, key); err != nil {
			return fmt.Errorf("%s: %w", f.path(preUnlockKeyName), err)
		}
	}
	if f.ring, err = seal.NewKeyring(key); err != nil {
		return err
	}
	if f.machineKey, err = deriveMachineKey(key); err != nil {
		return err
	}
	sealed, err := f.read(preUnlockName)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.path(preUnlockName), err)
	}
	err = decrypt(f.ring, preUnlockName, sealed, &f.state)
	if err == nil || errors.Is(err, ErrFormat) {
		return err
	}
	f.state = server{}
	f.lose(preUnlockName, err)
	return f.setAside(preUnlockName)
}

// deriveMachineKey needs no file of its own, so the key survives a rollback to a release that does not know it.
func deriveMachineKey(secret []byte) (*ecdsa.PrivateKey, error) {
	scalar, err := hkdf.Key(sha256.New, secret, nil, "skep machine key", 32)
	if err != nil {
		return nil, err
	}
	scalar[0] &= 0x7f // keeps it below the order of the curve
	return ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
}

// MachineKey returns the key by which clients recognise this machine. Only a reset changes it.
func (f *PreUnlockIdentity) MachineKey() *ecdsa.PrivateKey { return f.machineKey }

func (f *PreUnlockIdentity) lose(name string, why error) {
	if f.lost == "" {
		f.lost = fmt.Sprintf("%s was damaged (%v): the admin API now has a new TLS certificate", f.path(name), why)
	}
}

// Lost names the damaged file and what was lost with it. It is empty if nothing was.
func (f *PreUnlockIdentity) Lost() string { return f.lost }

// Close releases the files for another process.
func (f *PreUnlockIdentity) Close() error { return f.close() }

// Keyring seals the audit log that is written while the keystore is locked.
func (f *PreUnlockIdentity) Keyring() *seal.Keyring { return f.ring }

// Server returns the certificate of the admin API on tcp. It makes one at the
// first call, when the last one has expired, and when it does not cover all hosts
// (names and addresses).
func (f *PreUnlockIdentity) Server(hosts []string, now time.Time) (tls.Certificate, error) {
	if cert, err := tls.X509KeyPair(f.state.Certificate, f.state.Key); err == nil && covers(cert.Leaf, hosts, now) {
		return cert, nil
	}
	certPEM, keyPEM, err := pki.SelfSigned(hosts, now, serverLife)
	if err != nil {
		return tls.Certificate{}, err
	}
	next := server{Key: keyPEM, Certificate: certPEM}
	b, err := encrypt(f.ring, preUnlockName, next)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("write pre-unlock identity: %w", err)
	}
	if err := f.replace(preUnlockName, b); err != nil {
		return tls.Certificate{}, fmt.Errorf("write pre-unlock identity: %w", err)
	}
	f.state = next
	return tls.X509KeyPair(certPEM, keyPEM)
}

func covers(leaf *x509.Certificate, hosts []string, now time.Time) bool {
	missing := func(host string) bool { return leaf.VerifyHostname(host) != nil }
	return !slices.ContainsFunc(hosts, missing) && now.Before(leaf.NotAfter)
}
