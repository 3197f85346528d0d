// Package repofile encodes and decodes the files of a restic repository: keys, packs, indexes,
// snapshots and locks. It does no I/O. The format is described in restic's design document.
package repofile

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

// ErrDamaged reports data that fails a check, or that should exist and does not.
var ErrDamaged = errors.New("the repository is damaged")

// Damaged returns an [ErrDamaged] with details.
func Damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

// ID is the SHA-256 of a file, or of a blob's plain text.
type ID [sha256.Size]byte

// Hash returns the ID of data.
func Hash(data []byte) ID { return sha256.Sum256(data) }

// String returns the ID in hexadecimal.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Short returns the abbreviation that restic shows.
func (id ID) Short() string { return id.String()[:8] }

// MarshalText implements [encoding.TextMarshaler].
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(id)) {
		return errors.New("an ID must have 64 hexadecimal digits")
	}
	_, err := hex.Decode(id[:], text)
	return err
}

func hashStream(r io.Reader) (ID, error) {
	sum := sha256.New()
	_, err := io.Copy(sum, r)
	return ID(sum.Sum(nil)), err
}
