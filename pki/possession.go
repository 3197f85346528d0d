package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
)

// The swarm knows each node by the hash of its latest key. If the response to a renewal was lost, that is a key for
// which the node has no certificate, so TLS cannot show that the node has it. The node then adds a proof to its chain.

// KeyHash returns the hash by which the swarm knows the key of a certificate.
func KeyHash(c *x509.Certificate) []byte {
	hash := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hash[:]
}

// ProveNextKey returns that proof, in DER: a certificate in which the next key signs the hash of leaf.
func ProveNextKey(nextKeyPEM []byte, leaf *x509.Certificate) ([]byte, error) {
	key, err := ParseKey(nextKeyPEM)
	if err != nil {
		return nil, fmt.Errorf("read the key for the next certificate: %w", err)
	}
	hash := sha256.Sum256(leaf.Raw)
	proof := &x509.Certificate{SerialNumber: serial(), SubjectKeyId: hash[:], NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter}
	return x509.CreateCertificate(rand.Reader, proof, proof, key.Public(), key)
}

// HasKey reports whether the owner of a chain's leaf has the key with this [KeyHash]: it is the leaf's key, or the
// chain includes [ProveNextKey] for it. The caller must have checked that its peer has the leaf's key.
func HasKey(chain []*x509.Certificate, keyHash []byte) bool {
	at := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return bytes.Equal(KeyHash(c), keyHash) })
	if at <= 0 {
		return at == 0
	}
	proof, leafHash := chain[at], sha256.Sum256(chain[0].Raw)
	isSelfSigned := proof.CheckSignature(proof.SignatureAlgorithm, proof.RawTBSCertificate, proof.Signature) == nil
	return isSelfSigned && bytes.Equal(proof.SubjectKeyId, leafHash[:])
}
