package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// Key is a public key: ECDSA, RSA or Ed25519.
type Key struct {
	// Name is what decisions call it.
	Name   string
	public crypto.PublicKey
	// encoded is public in DER.
	encoded string
}

// ParseKeys returns the public keys of a text in PEM, at least one.
func ParseKeys(name string, text []byte) ([]Key, error) {
	const want = "expected -----BEGIN PUBLIC KEY-----, as in cosign.pub"
	var keys []Key
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "PUBLIC KEY" {
			return nil, fmt.Errorf("%s: contains a PEM block of type %.60q; %s", name, block.Type, want)
		}
		public, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		switch public.(type) {
		case *ecdsa.PublicKey, *rsa.PublicKey, ed25519.PublicKey:
			keys = append(keys, Key{name, public, string(block.Bytes)})
		default:
			return nil, fmt.Errorf("%s: unsupported key type; expected ECDSA, RSA or Ed25519", name)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s: contains no key; %s", name, want)
	}
	return keys, nil
}

// signed reports whether s was made with this key. A signature does not name its hash, and
// versions of cosign choose it differently for the same key.
func (k Key) signed(s Signature) bool {
	message := s.message()
	h256, h384, h512 := sha256.Sum256(message), sha512.Sum384(message), sha512.Sum512(message)
	switch public := k.public.(type) {
	case *ecdsa.PublicKey:
		bits := public.Params().BitSize
		return ecdsa.VerifyASN1(public, h256[:], s.Value) ||
			bits == 384 && ecdsa.VerifyASN1(public, h384[:], s.Value) ||
			bits == 521 && ecdsa.VerifyASN1(public, h512[:], s.Value)
	case *rsa.PublicKey:
		return rsa.VerifyPKCS1v15(public, crypto.SHA256, h256[:], s.Value) == nil
	case ed25519.PublicKey:
		return ed25519.Verify(public, message, s.Value) ||
			ed25519.VerifyWithOptions(public, h512[:], s.Value, &ed25519.Options{Hash: crypto.SHA512}) == nil
	}
	return false
}
