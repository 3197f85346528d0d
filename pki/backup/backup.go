// Package backup implements the file format of "skep backup": one line of text, followed by an encrypted stream.
//
//	skep backup 1 passphrase SALT
//	skep backup 1 unlock-key SALT
//
// The line names the format and the kind of key, and is authenticated with the stream.
// Nothing else is readable without the key. The package does not know what the stream
// holds.
package backup

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/crypto/scrypt"
	"golang.org/x/text/unicode/norm"

	"skep/pki/identity"
	"skep/pki/seal"
)

// Kind is the kind of key that seals a backup.
type Kind string

// The kinds of keys.
const (
	Passphrase Kind = "passphrase"
	UnlockKey  Kind = "unlock-key"
)

// Name returns the kind for use in a sentence.
func (k Kind) Name() string { return strings.ReplaceAll(string(k), "-", " ") }

const (
	magic   = "skep backup "
	format  = "1"
	maxLine = 128
	// minPassphrase is the least number of characters: a stolen file can be tried without
	// limit.
	minPassphrase = 12
	// The cost of scrypt: 64 MiB, which the smallest node has, twice in a row.
	scryptN, scryptR, scryptP = 1 << 16, 8, 2
)

// Header is the first line of a backup.
type Header struct {
	Kind Kind
	salt string
}

func (h Header) line() string { return fmt.Sprintf("%s%s %s %s\n", magic, format, h.Kind, h.salt) }

// Peek returns the header of a backup and leaves it in r.
func Peek(r *bufio.Reader) (Header, error) {
	start, err := r.Peek(maxLine)
	if err != nil && !errors.Is(err, io.EOF) {
		return Header{}, err
	}
	line, _, _ := strings.Cut(string(start), "\n")
	rest, ok := strings.CutPrefix(line, magic)
	if !ok {
		return Header{}, errors.New("the file was not created by 'skep backup'; if it describes a backup target, use 'skep restore --from FILE'")
	}
	version, rest, _ := strings.Cut(rest, " ")
	if version != format {
		return Header{}, fmt.Errorf("the backup has format %q, but this version of Skep reads format %s: use the version that created it, or a newer one", version, format)
	}
	kind, salt, _ := strings.Cut(strings.TrimSpace(rest), " ")
	h := Header{Kind(kind), salt}
	if h.Kind != Passphrase && h.Kind != UnlockKey || !strings.HasPrefix(string(start), h.line()) {
		return Header{}, seal.ErrDamaged
	}
	return h, nil
}

// keyring derives the key of the stream from the text that the user has.
func (h Header) keyring(text seal.Secret) (*seal.Keyring, error) {
	if h.Kind == UnlockKey {
		key, err := identity.ParseUnlockKey(string(text))
		if err != nil {
			return nil, errors.New("the backup is encrypted with the swarm's unlock key, but the specified key is not an unlock key (SWMKEY-1-…)")
		}
		return seal.NewKeyring(key.Derive(h.line()))
	}
	// Keyboards and systems differ in how they encode a letter with an accent.
	key, err := scrypt.Key(norm.NFC.Bytes(text), []byte(h.line()), scryptN, scryptR, scryptP, seal.KeySize)
	if err != nil {
		return nil, err
	}
	return seal.NewKeyring(key)
}

// CheckPassphrase returns an error if a passphrase is too short for a new backup.
func CheckPassphrase(text seal.Secret) error {
	if n := utf8.RuneCount(text); n < minPassphrase {
		return fmt.Errorf("the passphrase is too short: it has %d characters, and must have at least %d", n, minPassphrase)
	}
	return nil
}

// NewWriter begins a backup in w. key is a passphrase or the text of an unlock key. The
// backup is complete after Close.
func NewWriter(w io.Writer, kind Kind, key seal.Secret) (*seal.Writer, error) {
	h := Header{kind, rand.Text()}
	ring, err := h.keyring(key)
	if err != nil {
		return nil, err
	}
	if _, err = io.WriteString(w, h.line()); err != nil {
		return nil, err
	}
	return ring.NewWriter(h.line(), w)
}

// NewReader opens a backup. It is complete only if the reader ends with io.EOF. Damage is
// reported as [seal.ErrDamaged].
func NewReader(r io.Reader, key seal.Secret) (io.Reader, error) {
	file := bufio.NewReader(r)
	h, err := Peek(file)
	if err != nil {
		return nil, err
	}
	ring, err := h.keyring(key)
	if err != nil {
		return nil, err
	}
	_, _ = file.Discard(len(h.line())) // of what was peeked
	plain, err := ring.NewReader(h.line(), file)
	if errors.Is(err, seal.ErrNoKey) {
		return nil, fmt.Errorf("wrong %s: specify the one that was in use when the backup was created", h.Kind.Name())
	}
	return plain, err
}
