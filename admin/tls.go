package admin

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/netip"
	"slices"

	"skep/pki"
)

// ServerTLS returns the configuration of tcp listeners: TLS 1.3, with client
// certificates of the operators' authority, which is not the swarm's CA.
func ServerTLS(server tls.Certificate, clientCA []byte) (*tls.Config, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(clientCA) {
		return nil, errors.New("client_ca: contains no certificate")
	}
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{server},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    pool,
		// Attach and exec take the connection over, which HTTP/2 does not allow.
		NextProtos: []string{"http/1.1"},
		// A resumed session would outlive the client's certificate.
		SessionTicketsDisabled: true,
	}, nil
}

// Identity distinguishes a machine from the others that have the same server CA.
type Identity struct {
	// Key is the machine key.
	Key crypto.Signer
	// NodeCertificate returns the node's certificate in its swarm, or nil if it is locked or in none.
	NodeCertificate func() *tls.Certificate
}

// IssuingTLS does the same as ServerTLS, but issues a server certificate for each
// connection, for the address that the client connected to. So a new address of
// the node works at once.
func IssuingTLS(authority *pki.Root, id Identity, hosts []string, clientCA []byte) (*tls.Config, error) {
	c, err := ServerTLS(tls.Certificate{}, clientCA)
	if err != nil {
		return nil, err
	}
	c.Certificates = nil
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if hello.ServerName == pki.ManagerProofName {
			return id.NodeCertificate(), nil // nil fails the handshake
		}
		names := append([]string{"localhost", "127.0.0.1"}, hosts...)
		if at, err := netip.ParseAddrPort(hello.Conn.LocalAddr().String()); err == nil {
			names = append(names, at.Addr().Unmap().WithZone("").String())
		}
		cert, err := authority.Server(id.Key, names)
		return &cert, err
	}
	return c, nil
}

// tlsPeer returns the principal of a TLS connection: the certificate's common
// name, with the role that is an organisational unit of it. Without such a unit
// there is no role.
func tlsPeer(r *http.Request) Principal {
	p := Principal{Transport: "tcp", Detail: r.RemoteAddr}
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return p
	}
	cert := r.TLS.VerifiedChains[0][0]
	p.Name, p.Role = cert.Subject.CommonName, RoleOf(cert)
	p.Exec = GrantsExec(cert)
	return p
}

// ExecUnit is the organisational unit that gives an operator [Principal.Exec].
const ExecUnit = "skep-exec"

// GrantsExec reports whether a certificate is that of an operator with [ExecUnit].
func GrantsExec(cert *x509.Certificate) bool {
	return RoleOf(cert) == Operator && slices.Contains(cert.Subject.OrganizationalUnit, ExecUnit)
}

// RoleOf returns the highest role that a certificate names.
func RoleOf(cert *x509.Certificate) (highest Role) {
	for _, unit := range cert.Subject.OrganizationalUnit {
		if role, err := ParseRole(unit); err == nil {
			highest = max(highest, role)
		}
	}
	return highest
}
