package machine

import (
	"crypto/x509"
	"slices"
	"time"

	"skep/admin"
	"skep/pki"
)

// UsersPath lists the certificates that a node knows, and takes one that was just made.
const UsersPath = "/skep/users"

// Certificate describes a user's certificate.
type Certificate struct {
	User, Role      string
	Issued, Expires time.Time
	LastUse         time.Time `json:",omitzero"`
}

// CertificateOf describes a certificate that has not been used.
func CertificateOf(cert *x509.Certificate) Certificate {
	return Certificate{User: cert.Subject.CommonName, Role: admin.RoleOf(cert).String(), Issued: pki.Issued(cert), Expires: cert.NotAfter}
}

// Same reports whether both describe one certificate.
func (c Certificate) Same(other Certificate) bool {
	return c.User == other.User && c.Role == other.Role && c.Issued.Equal(other.Issued)
}

// WithCertificate adds a certificate to a list, or else its last use if that is later.
func WithCertificate(list []Certificate, c Certificate) []Certificate {
	i := slices.IndexFunc(list, c.Same)
	if i < 0 {
		return append(list, c)
	}
	if c.LastUse.After(list[i].LastUse) {
		list[i].LastUse = c.LastUse
	}
	return list
}
