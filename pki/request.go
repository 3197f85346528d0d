package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
)

// NewRequest creates a key and the request for its certificate. The key is secret
// and never leaves the node.
func NewRequest() (csrPEM, keyPEM []byte, err error) {
	if keyPEM, err = NewKey(); err != nil {
		return nil, nil, err
	}
	csrPEM, err = RequestFor(keyPEM)
	return csrPEM, keyPEM, err
}

// NewKey creates the private key of a node's certificate, in PEM.
func NewKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create private key: %w", err)
	}
	return encodeKey(key)
}

// RequestFor creates the request for a key's certificate.
func RequestFor(keyPEM []byte) (csrPEM []byte, err error) {
	key, err := ParseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

// Request returns a request to another CA to sign this root's key.
func (r *Root) Request() (csrPEM []byte, err error) {
	if r.key == nil {
		return nil, errors.New("create certificate request: the root CA's private key is not available")
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{RawSubject: r.Cert.RawSubject}, r.key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

// ParseRequest returns the public key of a request, which proves that the sender
// has the private key. Everything else in the request is ignored.
func ParseRequest(csrPEM []byte) (crypto.PublicKey, error) {
	if len(csrPEM) > maxPEM {
		return nil, fmt.Errorf("parse certificate request: too large (%d bytes)", len(csrPEM))
	}
	block, _ := pem.Decode(csrPEM)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errors.New("parse certificate request: no CERTIFICATE REQUEST block in the PEM data")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse certificate request: %w", err)
	}
	if err := checkKey(csr.PublicKey); err != nil {
		return nil, fmt.Errorf("parse certificate request: %w", err)
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("parse certificate request: %w", err)
	}
	return csr.PublicKey, nil
}

// checkKey refuses weak keys and unsupported types of keys.
func checkKey(key crypto.PublicKey) error {
	switch k := key.(type) {
	case *ecdsa.PublicKey:
		if k.Curve == elliptic.P256() {
			return nil
		}
		return fmt.Errorf("unsupported ECDSA curve %s: expected P-256", k.Curve.Params().Name)
	case ed25519.PublicKey:
		return nil
	case *rsa.PublicKey:
		return errors.New("RSA keys are not supported: expected ECDSA P-256 or Ed25519")
	}
	return fmt.Errorf("unsupported key type %T: expected ECDSA P-256 or Ed25519", key)
}
