package api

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
	// UsersAuthorityName is that authority's common name.
	UsersAuthorityName = "users of the swarm"
)

// NewUser asks for a certificate.
type NewUser struct {
	User, Role string
	Expiry     time.Duration
}

// IssuedCertificate is the reply to a [NewUser].
type IssuedCertificate struct {
	Certificate UserCertificate
	// Cert and Key are in PEM.
	Cert, Key []byte
}

// UserCertificate describes a user's certificate.
type UserCertificate struct {
	User, Role      string
	Issued, Expires time.Time
	LastUse         time.Time `json:",omitzero"`
}

// UserCertificateOf describes a certificate that has not been used.
func UserCertificateOf(cert *x509.Certificate) UserCertificate {
	return UserCertificate{User: cert.Subject.CommonName, Role: admin.RoleOf(cert).String(), Issued: pki.Issued(cert), Expires: cert.NotAfter}
}

// ParseUserCertificate is [UserCertificateOf] for a text in PEM.
func ParseUserCertificate(text []byte) (UserCertificate, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return UserCertificate{}, errors.New("no certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return UserCertificate{}, err
	}
	return UserCertificateOf(cert), nil
}

// Same reports whether both describe one certificate.
func (c UserCertificate) Same(other UserCertificate) bool {
	return c.User == other.User && c.Role == other.Role && c.Issued.Equal(other.Issued)
}

// WithCertificate adds a certificate to a list, or else its last use if that is later.
func WithCertificate(list []UserCertificate, c UserCertificate) []UserCertificate {
	i := slices.IndexFunc(list, c.Same)
	if i < 0 {
		return append(list, c)
	}
	if c.LastUse.After(list[i].LastUse) {
		list[i].LastUse = c.LastUse
	}
	return list
}
