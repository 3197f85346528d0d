package pki

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// minRootLeft is how long a certificate must still be valid to become a swarm's
// root.
const minRootLeft = 365 * 24 * time.Hour

// MaxRetired limits the former roots that a swarm remembers. A manager's chain has a cross-signed certificate for each,
// and must fit into a TLS handshake and into [maxPEM].
const MaxRetired = 250

// CheckSuccessor returns an error if a root cannot follow another. The texts are
// Docker's.
func CheckSuccessor(certPEM []byte, old *x509.Certificate, now time.Time) (*x509.Certificate, error) {
	certs, err := ParseChain(certPEM)
	if err != nil {
		return nil, fmt.Errorf("the desired CA certificate cannot be read: %w", err)
	}
	if len(certs) != 1 {
		return nil, errors.New("the desired CA certificate cannot contain multiple certificates")
	}
	r, err := ParseRoot(certPEM, nil)
	if err != nil {
		return nil, err
	}
	switch {
	case r.Cert.NotAfter.Before(now.Add(minRootLeft)):
		return nil, errors.New("CA certificate expires too soon")
	case now.Before(r.Cert.NotBefore):
		return nil, errors.New("CA certificate is not valid yet")
	// Chains cannot distinguish two roots with the same key.
	case samePublicKey(r.Cert.PublicKey, old.PublicKey) && !r.Cert.Equal(old):
		return nil, errors.New("Cannot update to a cert with an identical key") //nolint:staticcheck // the text is Swarm's
	}
	return r.Cert, nil
}

// CheckIssuing returns an error unless nodes would accept the certificates that the root issues. A name constraint, for
// example, prevents that.
func (r *Root) CheckIssuing(now time.Time) error {
	for _, role := range []string{Manager, Worker} {
		certPEM, _, err := r.Enroll(Node{ID: "test", Cluster: "test", Role: role}, now, DefaultExpiry)
		if err != nil {
			return err
		}
		chain, err := ParseChain(certPEM)
		if err == nil {
			_, err = Verify(chain, []*x509.Certificate{r.Cert}, now)
		}
		if err != nil {
			return fmt.Errorf("this CA cannot issue the certificate of a node: use one without constraints on names and key usage: %w", err)
		}
	}
	return nil
}

// CrossSign returns another root's key signed by this root, in PEM. With it,
// certificates of the other root are valid under this one.
func (r *Root) CrossSign(other *x509.Certificate, now time.Time) ([]byte, error) {
	if r.key == nil {
		return nil, errors.New("cross-sign root: the root CA's private key is not available")
	}
	end := other.NotAfter
	if r.Cert.NotAfter.Before(end) {
		end = r.Cert.NotAfter
	}
	tmpl := &x509.Certificate{
		SerialNumber:          serial(),
		RawSubject:            other.RawSubject,
		NotBefore:             now.Add(-backdate).UTC(),
		NotAfter:              end,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		SubjectKeyId:          other.SubjectKeyId,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, r.Cert, other.PublicKey, r.key)
	if err != nil {
		return nil, fmt.Errorf("cross-sign root: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// CheckCross returns an error unless crossPEM is the key of root, signed by old.
func CheckCross(crossPEM []byte, root, old *x509.Certificate) error {
	certs, err := ParseChain(crossPEM)
	if err != nil {
		return fmt.Errorf("check cross-signed root: %w", err)
	}
	c := certs[0]
	switch {
	case len(certs) != 1, !c.IsCA, !samePublicKey(c.PublicKey, root.PublicKey), string(c.RawSubject) != string(root.RawSubject):
		return errors.New("check cross-signed root: the certificate does not match the new root CA")
	}
	if err := c.CheckSignatureFrom(old); err != nil {
		return fmt.Errorf("check cross-signed root: %w", err)
	}
	return nil
}

// issuersOfLeaf follows the cross-signed roots of a chain from one of the trusted roots, and returns the CAs that may
// have issued the leaf. Each certificate in the chain is signed by the next one.
//
// x509 could build that path, but all roots have the same name. It would try every pair, and give up after about a
// dozen rotations.
func issuersOfLeaf(chain, roots []*x509.Certificate, now time.Time) ([]*x509.Certificate, error) {
	if len(chain) > MaxRetired+chainExtras {
		return nil, fmt.Errorf("the chain has %d certificates, and the limit is %d", len(chain), MaxRetired+chainExtras)
	}
	top := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(roots, func(root *x509.Certificate) bool { return c.CheckSignatureFrom(root) == nil })
	})
	issuers := roots
	for i := top; i > 0; i-- {
		opts := x509.VerifyOptions{Roots: poolOf(issuers), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		if _, err := chain[i].Verify(opts); err != nil {
			return nil, err
		}
		issuers = chain[i : i+1]
	}
	return issuers, nil
}

// chainExtras is enough for the rest of a chain: the leaf, the roots of a rotation, and the proof of the next key.
const chainExtras = 8

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// Issuer returns the subject and public key of the CA that issued the leaf of a
// chain, as encoded in certificates. The key is nil if the CA is not among the
// roots.
func Issuer(chain, roots []*x509.Certificate) (subject, publicKey []byte) {
	if len(chain) == 0 {
		return nil, nil
	}
	for _, r := range roots {
		if chain[0].CheckSignatureFrom(r) == nil {
			return r.RawSubject, r.RawSubjectPublicKeyInfo
		}
	}
	return chain[0].RawIssuer, nil
}
