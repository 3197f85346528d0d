// Package pki implements the swarm's certificate authority: its root, and the
// requests, certificates and verification of nodes.
//
// A valid certificate names one node of one swarm and its highest role, manager or
// worker. Only the public key of a request is copied into the certificate. Keys are
// ECDSA P-256.
//
// The package uses no files and no clock: package identity stores the values, and
// callers pass the time. Whether a node was removed or demoted after its certificate
// was issued is in the swarm's store.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"
)

const (
	// RootName is the common name of every swarm's root.
	RootName = "swarm-ca"
	// RootLife is the validity period of a root.
	RootLife = 20 * 365 * 24 * time.Hour
	// backdate is how far before its issue a certificate begins, for nodes whose
	// clocks are slow.
	backdate = time.Hour
	// maxPEM limits any PEM input in bytes.
	maxPEM = 256 << 10
)

// Root is the swarm's CA: its certificate, and its key on nodes that may issue.
type Root struct {
	Cert *x509.Certificate
	key  crypto.Signer
}

// NewRoot creates a CA.
func NewRoot(now time.Time) (*Root, error) {
	return selfSigned("root", &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               pkix.Name{CommonName: RootName},
		NotBefore:             now.Add(-backdate).UTC(),
		NotAfter:              now.Add(RootLife).UTC(),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLen:            -1, // a chain may contain cross-signed roots
	})
}

// selfSigned creates a CA with a new key. kind names it in errors.
func selfSigned(kind string, tmpl *x509.Certificate) (*Root, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make %s: %w", kind, err)
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make %s: %w", kind, err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("make %s: %w", kind, err)
	}
	return &Root{Cert: cert, key: key}, nil
}

// ParseRoot parses a CA. Without a key it can verify but not issue.
func ParseRoot(certPEM, keyPEM []byte) (*Root, error) {
	certs, err := ParseChain(certPEM)
	if err != nil {
		return nil, fmt.Errorf("parse root: %w", err)
	}
	if len(certs) != 1 {
		return nil, errors.New("parse root: the desired CA certificate cannot contain multiple certificates")
	}
	r := &Root{Cert: certs[0]}
	if !r.Cert.IsCA || !r.Cert.BasicConstraintsValid {
		return nil, errors.New("parse root: not a CA certificate")
	}
	if err = r.Cert.CheckSignatureFrom(r.Cert); err != nil {
		return nil, fmt.Errorf("parse root: %w", err)
	}
	if len(keyPEM) == 0 {
		return r, nil
	}
	key, err := ParseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("parse root: %w", err)
	}
	if !samePublicKey(key.Public(), r.Cert.PublicKey) {
		return nil, errors.New("parse root: the private key does not match the certificate")
	}
	r.key = key
	return r, nil
}

// PEM returns the root's certificate.
func (r *Root) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: r.Cert.Raw})
}

// KeyPEM returns the root's key, or nil if it is not known. It is secret.
func (r *Root) KeyPEM() ([]byte, error) {
	if r.key == nil {
		return nil, nil
	}
	return encodeKey(r.key)
}

// ParseChain parses certificates, the leaf first. It returns at least one.
func ParseChain(chainPEM []byte) ([]*x509.Certificate, error) {
	if len(chainPEM) > maxPEM {
		return nil, fmt.Errorf("the certificate chain is too large (%d bytes)", len(chainPEM))
	}
	var certs []*x509.Certificate
	for rest := chainPEM; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("unexpected PEM block %q: expected CERTIFICATE", block.Type)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("no certificate in PEM")
	}
	return certs, nil
}

// ParseKey parses a private key in PKCS #8 or SEC 1.
func ParseKey(keyPEM []byte) (crypto.Signer, error) {
	if len(keyPEM) > maxPEM {
		return nil, fmt.Errorf("the key is too large (%d bytes)", len(keyPEM))
	}
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, errors.New("no key in PEM")
	}
	if block.Type == "EC PRIVATE KEY" {
		return x509.ParseECPrivateKey(block.Bytes)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	return signer, nil
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func samePublicKey(a, b crypto.PublicKey) bool {
	k, ok := a.(interface{ Equal(crypto.PublicKey) bool })
	return ok && k.Equal(b)
}

// serial returns a random number of 127 bits.
func serial() *big.Int {
	b := make([]byte, 16)
	rand.Read(b)
	b[0] &= 0x7f
	return new(big.Int).SetBytes(b)
}
