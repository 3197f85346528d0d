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

// Names in the data directory. preUnlockName has the encrypted TLS certificate and its private key, and
// preUnlockKeyName the key that encrypts them. "front" is the node's name for the listeners of its admin API, which use
// that certificate.
const (
	preUnlockName    = "front"
	preUnlockKeyName = "front.key"
)

// serverLife is the validity of the self-signed server certificate. Clients pin
// it, so it is long.
const serverLife = 10 * 365 * 24 * time.Hour

// PreUnlockIdentity holds the keys that a node needs even while its keystore is locked: the TLS certificate of the
// admin API, through which the operator sends the unlock key, and a key that encrypts the audit log of the locked
// node.
//
// Its own key is stored in plain text next to it. Somebody who steals the disk can therefore impersonate the node to
// its operator, but cannot decrypt the node's other files with that key.
type PreUnlockIdentity struct {
	directory
	ring       *seal.Keyring
	machineKey *ecdsa.PrivateKey
	state      server
	lost       string
}

// server is the admin API's self-signed TLS certificate and key, in PEM. It is used if the node file specifies none.
type server struct {
	Key         seal.Secret `cbor:"key"`
	Certificate []byte      `cbor:"certificate"`
}

// OpenPreUnlock opens the pre-unlock identity in dir, or makes one. Only one
// process may have it open.
func OpenPreUnlock(dir string) (*PreUnlockIdentity, error) {
	at, err := openDirectory(dir)
	if err != nil {
		return nil, fmt.Errorf("open pre-unlock identity: %w", err)
	}
	f := &PreUnlockIdentity{directory: at}
	if err := f.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open pre-unlock identity: %w", err), f.close())
	}
	return f, nil
}

// open loads the key and the certificate, and creates the key if it is missing.
//
// A damaged file is replaced. The operator then sees a new certificate, which is better than a node that cannot be
// reached. The old file is renamed rather than deleted: a certificate that cannot be decrypted may be intact, with
// only its key damaged or lost.
func (f *PreUnlockIdentity) open() error {
	key, err := f.read(preUnlockKeyName)
	fresh := errors.Is(err, os.ErrNotExist)
	if err != nil && !fresh {
		return fmt.Errorf("%s: %w", f.path(preUnlockKeyName), err)
	}
	allZeros := bytes.Count(key, []byte{0}) == len(key)
	if !fresh && (len(key) != seal.KeySize || allZeros) {
		f.noteLost(preUnlockKeyName, fmt.Errorf("it has %d bytes instead of %d, or contains only zeros", len(key), seal.KeySize))
		if err = f.renameDamaged(preUnlockKeyName); err != nil {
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
		return err // a file from a newer version is not damaged, and must not be replaced
	}
	f.state = server{}
	f.noteLost(preUnlockName, err)
	return f.renameDamaged(preUnlockName)
}

// deriveMachineKey derives the machine key from the pre-unlock key. Because it has no file of its own, it survives a
// rollback to a version that does not know about it.
func deriveMachineKey(secret []byte) (*ecdsa.PrivateKey, error) {
	scalar, err := hkdf.Key(sha256.New, secret, nil, "skep machine key", 32)
	if err != nil {
		return nil, err
	}
	scalar[0] &= 0x7f // keeps it below the order of the curve
	return ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
}

// MachineKey returns the key by which clients recognise this machine. It is derived from the file preUnlockKeyName, so
// it changes only if that file is replaced: after a reset, or if it was missing or damaged at startup.
func (f *PreUnlockIdentity) MachineKey() *ecdsa.PrivateKey { return f.machineKey }

func (f *PreUnlockIdentity) noteLost(name string, why error) {
	if f.lost == "" {
		f.lost = fmt.Sprintf("%s was damaged (%v): the admin API now has a new TLS certificate", f.path(name), why)
	}
}

// Lost describes the damaged file that was replaced at startup, for the operator. It returns "" if there was none.
func (f *PreUnlockIdentity) Lost() string { return f.lost }

// Close releases the files for another process.
func (f *PreUnlockIdentity) Close() error { return f.close() }

// Keyring seals the audit log that is written while the keystore is locked.
func (f *PreUnlockIdentity) Keyring() *seal.Keyring { return f.ring }

// Server returns the admin API's self-signed TLS certificate. It creates a new one if there is none, if the stored
// one has expired, or if that one does not cover all of hosts (names and addresses).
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
