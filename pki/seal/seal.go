// Package seal encrypts a node's files at rest. To "seal" is to encrypt and authenticate, and to "open" is to verify
// and decrypt, as in crypto/cipher. A [Keyring] does both, for small records and for streams. It holds several keys,
// so that old data stays readable while a key is being rotated.
//
// Data is sealed for a domain: a string that says what the data is and where it is stored (see [Domain]). The domain
// is authenticated but not stored. Opening with another domain fails, so an attacker cannot swap one sealed file for
// another.
//
// The package writes no files; the keystore (pki/identity) stores the keys. Sealing
// does not hide the length of data, and does not detect that a file was replaced by
// an older copy of itself.
package seal

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
)

// KeySize is the length in bytes of every key.
const KeySize = 32

// ErrDamaged is returned for data that was not sealed for this domain with one of
// the keys.
var ErrDamaged = errors.New("encrypted data is damaged, or belongs to another file")

// ErrNoKey is returned if the key of sealed data is not in the keyring.
var ErrNoKey = errors.New("encrypted with an unknown key")

// Secret holds bytes that fmt and slog do not print.
type Secret []byte

const hidden = "[sealed]"

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, hidden) }

// LogValue implements slog.LogValuer.
func (Secret) LogValue() slog.Value { return slog.StringValue(hidden) }

// NewSecret returns a new random key.
func NewSecret() Secret {
	s := make(Secret, KeySize)
	rand.Read(s)
	return s
}

// Derive returns a key for another purpose, from which s cannot be computed. s
// must be a full random key: this is not a password hash.
func (s Secret) Derive(purpose string) Secret {
	return derive(s, nil, purpose)
}

func derive(s Secret, salt []byte, purpose string) Secret {
	k, err := hkdf.Key(sha256.New, s, salt, purpose, KeySize)
	if err != nil {
		panic(fmt.Sprintf("derive key: %v", err)) // only for lengths that are not ours
	}
	return k
}

// Domain joins parts so that no two lists of parts give the same domain.
func Domain(parts ...string) string {
	var b []byte
	for _, p := range parts {
		b = binary.AppendUvarint(b, uint64(len(p)))
		b = append(b, p...)
	}
	return string(b)
}
