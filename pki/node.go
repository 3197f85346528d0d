package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"time"
)

// The organisational units of nodes' certificates, which are also their DNS names.
const (
	Manager = "swarm-manager"
	Worker  = "swarm-worker"
)

// MinExpiry and DefaultExpiry are validity periods of nodes' certificates. For the
// time of Grace after its end, a certificate can still be used to get a new one, and
// to elect the leader that issues it.
const (
	MinExpiry     = time.Hour
	DefaultExpiry = 90 * 24 * time.Hour
	Grace         = 30 * 24 * time.Hour
)

// Node is what a certificate says about its node.
type Node struct {
	ID, Cluster string
	// Role is Manager or Worker: the highest role that the node may have.
	Role string
	// Generation is the index of the swarm's store when the certificate was
	// issued. It orders all certificates of a swarm, and shows whether the
	// store's data about a node is newer than the node's certificate.
	Generation uint64
	// Expired is only set by [VerifyLate].
	Expired bool
}

func (n Node) check() error {
	switch {
	case n.ID == "" || n.Cluster == "":
		return errors.New("the node ID or the cluster ID is missing")
	case n.Role != Manager && n.Role != Worker:
		return fmt.Errorf("unknown role %q", n.Role)
	}
	return nil
}

// names returns the DNS names of a node's certificate.
func (n Node) names() []string {
	if n.Role == Manager {
		return []string{n.Role, n.ID, RootName}
	}
	return []string{n.Role, n.ID}
}

// Hosts returns all names of a node's certificate as text, for an external CA.
func (n Node) Hosts() []string { return append(n.names(), n.uri().String()) }

// CheckExpiry refuses validity periods that are too short to renew a certificate
// in time.
func CheckExpiry(expiry time.Duration) error {
	if expiry < MinExpiry {
		return fmt.Errorf("minimum certificate expiry time is: %s", MinExpiry)
	}
	return nil
}

// Issue creates a node's certificate for the key of its request. It ends no later
// than the root.
func (r *Root) Issue(n Node, key crypto.PublicKey, now time.Time, expiry time.Duration) (certPEM []byte, err error) {
	if r.key == nil {
		return nil, errors.New("issue certificate: the root CA's private key is not available")
	}
	if err = errors.Join(n.check(), CheckExpiry(expiry), checkKey(key)); err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	end := now.Add(expiry)
	if end.After(r.Cert.NotAfter) {
		end = r.Cert.NotAfter
	}
	if !now.Before(end) {
		return nil, errors.New("issue certificate: the root CA certificate has expired")
	}
	// A worker's certificate is not valid for a server, so a worker cannot
	// impersonate a manager.
	usage := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if n.Role == Manager {
		usage = append(usage, x509.ExtKeyUsageServerAuth)
	}
	tmpl := &x509.Certificate{
		SerialNumber: serial(),
		Subject: pkix.Name{
			CommonName:         n.ID,
			OrganizationalUnit: []string{n.Role},
			Organization:       []string{n.Cluster},
		},
		NotBefore:             now.Add(-backdate).UTC(),
		NotAfter:              end.UTC(),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           usage,
		BasicConstraintsValid: true,
		DNSNames:              n.names(),
		URIs:                  []*url.URL{n.uri()},
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, r.Cert, key, r.key)
	if err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// Enroll creates a key and its certificate for a node. It is for a manager that
// has the root's key.
func (r *Root) Enroll(n Node, now time.Time, expiry time.Duration) (certPEM, keyPEM []byte, err error) {
	csr, keyPEM, err := NewRequest()
	if err != nil {
		return nil, nil, err
	}
	key, err := ParseRequest(csr)
	if err != nil {
		return nil, nil, err
	}
	certPEM, err = r.Issue(n, key, now, expiry)
	return certPEM, keyPEM, err
}

func (n Node) uri() *url.URL {
	return &url.URL{Scheme: "skep", Host: n.Cluster, Path: "/" + n.ID + "/" + strconv.FormatUint(n.Generation, 10)}
}

// Verify returns the node that a chain (the leaf first) belongs to. The chain
// must lead to one of the roots and be valid now, and the leaf must have the form
// that Issue creates.
func Verify(chain, roots []*x509.Certificate, now time.Time) (Node, error) {
	if len(chain) == 0 {
		return Node{}, errors.New("verify certificate: no certificate was presented")
	}
	leaf := chain[0]
	n, err := Subject(leaf)
	if err != nil {
		return Node{}, fmt.Errorf("verify certificate: %w", err)
	}
	issuers, err := issuersOfLeaf(chain, roots, now)
	if err == nil {
		_, err = leaf.Verify(x509.VerifyOptions{
			Roots: poolOf(issuers), CurrentTime: now, DNSName: n.Role, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		})
	}
	if err != nil {
		if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
			err = &ClockError{NotBefore: e.Cert.NotBefore, NotAfter: e.Cert.NotAfter, Now: now}
		}
		return Node{}, fmt.Errorf("verify certificate: %w", err)
	}
	return n, nil
}

// VerifyLate does the same as [Verify] for a certificate that may have expired,
// but not more than [Grace] ago, or that was issued by a clock that was ahead.
func VerifyLate(chain, roots []*x509.Certificate, now time.Time) (Node, error) {
	n, err := Verify(chain, roots, now)
	if err == nil || len(chain) == 0 {
		return n, err
	}
	end := chain[0].NotAfter
	if Current(chain[0], now) || now.After(end.Add(Grace)) {
		return n, err
	}
	if n, err = Verify(chain, roots, end.Add(-time.Second)); err == nil {
		n.Expired = true
	}
	return n, err
}

// ClockError is returned for a certificate that is not valid at the time of the
// local clock. The clock of one of the two machines may be wrong.
type ClockError struct{ NotBefore, NotAfter, Now time.Time }

func (e *ClockError) Error() string {
	if e.Now.Before(e.NotBefore) {
		// The issuer's clock was ahead by at least that much.
		return fmt.Sprintf("the certificate is not valid before %s, but this machine's clock says %s: this clock or the issuer's is wrong by at least %s; correct it and try again",
			e.NotBefore.UTC().Format(time.RFC3339), e.Now.UTC().Format(time.RFC3339), e.NotBefore.Add(backdate).Sub(e.Now).Round(time.Second))
	}
	return fmt.Sprintf("the certificate expired at %s, and this machine's clock says %s", e.NotAfter.UTC().Format(time.RFC3339), e.Now.UTC().Format(time.RFC3339))
}

// Subject returns the node that a leaf was issued for. It refuses what Issue
// would not create. It does not verify the certificate: use [Verify] for that.
func Subject(leaf *x509.Certificate) (Node, error) {
	s := leaf.Subject
	if len(s.OrganizationalUnit) != 1 || len(s.Organization) != 1 {
		return Node{}, errors.New("not a node certificate: its subject must have one organizational unit and one organization")
	}
	n := Node{ID: s.CommonName, Cluster: s.Organization[0], Role: s.OrganizationalUnit[0]}
	if err := n.check(); err != nil {
		return Node{}, err
	}
	if len(leaf.URIs) == 1 {
		// The comparison below refuses what does not parse.
		n.Generation, _ = strconv.ParseUint(path.Base(leaf.URIs[0].Path), 10, 64)
	}
	serves := slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	switch {
	case leaf.IsCA:
		return Node{}, errors.New("this is a CA certificate, not a node certificate")
	case !slices.Equal(leaf.DNSNames, n.names()), len(leaf.URIs) != 1, leaf.URIs[0].String() != n.uri().String():
		return Node{}, errors.New("the certificate's alternative names do not match its subject")
	case serves != (n.Role == Manager), !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth):
		return Node{}, errors.New("the certificate's key usage does not match the node's role")
	}
	return n, checkKey(leaf.PublicKey)
}
