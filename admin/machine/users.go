package machine

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"time"

	"skep/admin"
	"skep/pki"
)

const (
	// UsersPath lists the certificates that a node knows, and makes one for a [NewUser].
	UsersPath = "/skep/users"
	// AuthorityPath replies with the certificate of the authority that signs those, in PEM.
	AuthorityPath = "/skep/users/authority"
)

// NewUser asks for a certificate.
type NewUser struct {
	User, Role string
	Expiry     time.Duration
}

// Issued is the reply to a [NewUser].
type Issued struct {
	Certificate Certificate
	// Cert and Key are in PEM.
	Cert, Key []byte
	// Earlier are the user's other certificates, as far as the node knows them.
	Earlier []Certificate
}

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

// ParseCertificate is [CertificateOf] for a text in PEM.
func ParseCertificate(text []byte) (Certificate, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return Certificate{}, errors.New("no certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return Certificate{}, err
	}
	return CertificateOf(cert), nil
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
