package control

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/pki"
	"skep/pki/join"
)

// The protocols of the port.
const (
	protoH2      = "h2"
	protoRaft    = "skep-raft/1"
	protoSession = "skep-session/1"
)

// Identity is a node's own identity. It is immutable: a new certificate or another set of
// roots makes a new Identity.
type Identity struct {
	Certificate tls.Certificate
	Roots       []*x509.Certificate
	Cluster     string
	NodeID      string
	Epoch       uint64
	// NextKeyProof is the result of [pki.ProveNextKey] while a renewal is unfinished, and otherwise nil.
	NextKeyProof []byte
	// Recognise identifies a Raft member whose certificate has expired or is of a former root. It may be nil.
	Recognise func(chain []*x509.Certificate) (pki.Node, bool)
}

// Role returns the certificate's role, the highest that the node may have.
func (i *Identity) Role() string {
	if i.Certificate.Leaf == nil || len(i.Certificate.Leaf.Subject.OrganizationalUnit) != 1 {
		return ""
	}
	return i.Certificate.Leaf.Subject.OrganizationalUnit[0]
}

// Class returns the class of the node as a caller.
func (i *Identity) Class() Class { return classOf(i.Role()) }

// own returns the node's certificate in DER, or nil.
func (i *Identity) own() []byte {
	if len(i.Certificate.Certificate) == 0 {
		return nil
	}
	return i.Certificate.Certificate[0]
}

// trustsAll reports whether all of roots are still trusted.
func (i *Identity) trustsAll(roots []*x509.Certificate) bool {
	return !slices.ContainsFunc(roots, func(r *x509.Certificate) bool { return !slices.ContainsFunc(i.Roots, r.Equal) })
}

// serving returns the certificate for the server. Its chain includes the roots, because a
// joining machine knows a root only by its digest.
func (i *Identity) serving() *tls.Certificate {
	c := i.presented()
	for _, r := range i.Roots {
		if !slices.ContainsFunc(c.Certificate, func(der []byte) bool { return slices.Equal(der, r.Raw) }) {
			c.Certificate = append(c.Certificate, r.Raw)
		}
	}
	return c
}

// presented returns a copy of the node's certificate for a handshake.
func (i *Identity) presented() *tls.Certificate {
	c := i.Certificate
	c.Certificate = slices.Clip(c.Certificate)
	if i.NextKeyProof != nil {
		c.Certificate = append(c.Certificate, i.NextKeyProof)
	}
	return &c
}

// verify checks a chain and returns its node, which must be of this swarm. Raft also accepts
// a certificate that expired lately, or whose root was replaced: managers that were off could
// otherwise never elect the leader that renews their certificates.
func (i *Identity) verify(chain []*x509.Certificate, proto string) (pki.Node, error) {
	verify := pki.Verify
	if proto == protoRaft {
		verify = pki.VerifyLate
	}
	n, err := verify(chain, i.Roots, time.Now())
	if isOutdated := err != nil || n.Expired; isOutdated && proto == protoRaft && i.Recognise != nil {
		if member, ok := i.Recognise(chain); ok {
			n, err = member, nil
		}
	}
	if err != nil {
		return pki.Node{}, err
	}
	if n.Cluster != i.Cluster {
		return pki.Node{}, fmt.Errorf("verify certificate: it belongs to swarm %s, not to %s", n.Cluster, i.Cluster)
	}
	return n, nil
}

// verifyServer checks that a chain is that of manager to, or of any manager if
// to is empty.
func (i *Identity) verifyServer(chain []*x509.Certificate, proto, to string) error {
	n, err := i.verify(chain, proto)
	switch {
	case err != nil:
		return err
	case n.Role != pki.Manager:
		return errors.New("verify certificate: it belongs to a worker, not to a manager")
	case to != "" && n.ID != to:
		return fmt.Errorf("verify certificate: it belongs to node %s, not to %s", n.ID, to)
	}
	return nil
}

// clientTLS returns the configuration for a connection to node to. Go's verification is off,
// since it does not know swarms and nodes; VerifyConnection does all of it at every
// handshake.
func (i *Identity) clientTLS(proto, to string) *tls.Config {
	protos := []string{proto}
	if proto == protoSession {
		protos = append(protos, protoH2) // for managers of earlier versions
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             protos,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true,
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return i.presented(), nil },
		VerifyConnection: func(cs tls.ConnectionState) error {
			if !slices.Contains(protos, cs.NegotiatedProtocol) {
				return fmt.Errorf("the server does not speak %s", proto)
			}
			return i.verifyServer(cs.PeerCertificates, proto, to)
		},
	}
}

// joinTLS returns the configuration for the connection of a joining machine, which trusts
// only the root that its token names. That root must be in the server's chain, and the
// certificate must lead to it.
func joinTLS(token join.Token) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{protoH2},
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // VerifyConnection does it
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol != protoH2 {
				return fmt.Errorf("the server does not speak %s", protoH2)
			}
			named := func(c *x509.Certificate) bool { return token.Trusts(c.Raw) }
			at := slices.IndexFunc(cs.PeerCertificates, named)
			if at < 0 {
				return &FingerprintError{Expected: token.Root}
			}
			n, err := pki.Verify(cs.PeerCertificates, cs.PeerCertificates[at:at+1], time.Now())
			if err != nil {
				return err
			}
			if n.Role != pki.Manager {
				return errors.New("verify certificate: it belongs to a worker, not to a manager")
			}
			return nil
		},
	}
}

// FingerprintError says that a server's root is not the one of the token.
type FingerprintError struct{ Expected [32]byte }

func (e *FingerprintError) Error() string {
	return "remote CA does not match fingerprint. Expected: " + hex.EncodeToString(e.Expected[:]) +
		". The token is from before a CA rotation, or belongs to another swarm: get the current one with 'skep swarm join-token' on a manager"
}
