// Package join implements the token with which a machine joins a swarm:
//
//	SWMTKN-1-<SHA-256 of the root certificate>-<secret>
//
// Both numbers are in base 36 with leading zeros. The joining machine uses the hash to verify the swarm's root
// certificate before it sends the secret. A token has exactly one valid text form. Only [Token.Text] returns it, so
// that a token never appears in logs.
package join

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"strings"
)

const (
	prefix       = "SWMTKN-1-"
	digestDigits = 50 // of 256 bits
	secretDigits = 25 // of 128 bits
)

// Token is a join token.
type Token struct {
	// Root is the SHA-256 of the root certificate in DER.
	Root   [sha256.Size]byte
	secret [16]byte
}

// New returns a new token for a swarm with this root certificate, in DER.
func New(root []byte) Token {
	t := Token{Root: sha256.Sum256(root)}
	rand.Read(t.secret[:])
	return t
}

// Pair returns new tokens for workers and managers as text, for a root in DER.
// Both are secret.
func Pair(root []byte) (worker, manager string) { return New(root).Text(), New(root).Text() }

// ErrInvalid is returned for a text that is not a token. Its text is Docker's.
var ErrInvalid = errors.New("invalid join token")

// Parse parses a token.
func Parse(text string) (Token, error) {
	rest, ok := strings.CutPrefix(text, prefix)
	if !ok || len(rest) != digestDigits+1+secretDigits || rest[digestDigits] != '-' {
		return Token{}, ErrInvalid
	}
	var t Token
	if !parse36(t.Root[:], rest[:digestDigits]) || !parse36(t.secret[:], rest[digestDigits+1:]) {
		return Token{}, ErrInvalid
	}
	return t, nil
}

// parse36 decodes digits into b. It returns false if the number is too large or
// not in its only valid form.
func parse36(b []byte, digits string) bool {
	if strings.Trim(digits, "0123456789abcdefghijklmnopqrstuvwxyz") != "" {
		return false
	}
	n, ok := new(big.Int).SetString(digits, 36)
	if !ok || n.BitLen() > 8*len(b) {
		return false
	}
	n.FillBytes(b)
	return true
}

func format36(b []byte, digits int) string {
	s := new(big.Int).SetBytes(b).Text(36)
	return strings.Repeat("0", digits-len(s)) + s
}

// Text returns the token as text for the operator. It is secret.
func (t Token) Text() string {
	return prefix + format36(t.Root[:], digestDigits) + "-" + format36(t.secret[:], secretDigits)
}

// Equal compares in constant time.
func (t Token) Equal(other Token) bool {
	return subtle.ConstantTimeCompare(t.Root[:], other.Root[:])&
		subtle.ConstantTimeCompare(t.secret[:], other.secret[:]) == 1
}

// Trusts reports whether root, in DER, is the token's root.
func (t Token) Trusts(root []byte) bool {
	sum := sha256.Sum256(root)
	return subtle.ConstantTimeCompare(t.Root[:], sum[:]) == 1
}

// Format implements fmt.Formatter.
func (Token) Format(f fmt.State, _ rune) { _, _ = fmt.Fprint(f, "[sealed]") }

// LogValue implements slog.LogValuer.
func (Token) LogValue() slog.Value { return slog.StringValue("[sealed]") }
