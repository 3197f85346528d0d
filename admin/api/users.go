package api

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"skep/admin"
	"skep/pki"
	"skep/store/object"
)

// A user reaches the API over TCP with a client certificate, which has the user's name and role. These are the bodies
// of the routes behind "skep credentials". [NewUser] has the swarm's own CA sign such a certificate. [AccessRequest]
// stores in the swarm what the nodes need to admit those users: the CA of the server certificates, further client
// CAs, the port and the host names. Without that, each node needs the same settings in its configuration, the node
// file. A "context" is the Docker context on the user's computer.

const (
	// UsersPath lists the certificates that a node knows, and makes one for a [NewUser].
	UsersPath = "/skep/users"
	// AuthorityPath replies with the certificate of the authority that signs those, in PEM.
	AuthorityPath = "/skep/users/authority"
	// AccessPath takes an [AccessRequest].
	AccessPath = "/skep/users/access"
	// UsersAuthorityName is the common name of the swarm's authority.
	UsersAuthorityName = "users of the swarm"
)

// NewUser asks for a certificate.
type NewUser struct {
	User, Role string
	Expiry     time.Duration
	// Exec grants an operator exec in the containers of services that have no access to the host.
	Exec bool `json:",omitempty"`
}

// AccessRequest asks that all nodes serve the users whom the swarm signs. Certificates and keys are in PEM.
type AccessRequest struct {
	// Create lets the swarm store the other fields. Without it nothing changes.
	Create bool
	// ServerCA, ClientCAs and Port count only if the swarm has none yet.
	ServerCA  string
	ClientCAs []string
	Port      string
	// Hosts are added to those of the swarm.
	Hosts []string
	// Proofs are the certificates that managers have in their node files, and that the next context trusts.
	Proofs []string
}

// AccessReply is the reply to an [AccessRequest].
type AccessReply struct {
	// Shared is set if the nodes get the following from the swarm. Otherwise their node files need it.
	Shared              bool
	Authority, ServerCA string
	ClientCAs, Hosts    []string
	Port                string
	// Raised is set if the request has raised the format level.
	Raised bool
	// Orphaned is set if the swarm had signed certificates without keeping the authority that their
	// contexts trust.
	Orphaned bool
	// Public has a public IPv4 address of each manager that has one, by node ID.
	Public map[string]string `json:",omitempty"`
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
	// Exec is as in [NewUser].
	Exec bool `json:",omitempty"`
}

// Rights returns the role, and what was granted beyond it.
func (c UserCertificate) Rights() string {
	if c.Exec {
		return c.Role + "+exec"
	}
	return c.Role
}

// Notice returns how long before its end the certificate is announced: 30 days, or a quarter of a shorter life.
func (c UserCertificate) Notice() time.Duration {
	return min(30*24*time.Hour, c.Expires.Sub(c.Issued)/4)
}

// Life returns how long the certificate is valid, in whole hours.
func (c UserCertificate) Life() time.Duration {
	return max(time.Hour, c.Expires.Sub(c.Issued).Round(time.Hour))
}

// AddCommand returns the command that makes another certificate with the same rights and life.
func (c UserCertificate) AddCommand() string {
	hours := int(c.Life().Hours())
	options := fmt.Sprintf("--role %s --expiry %dh", c.Role, hours)
	if hours%24 == 0 {
		options = fmt.Sprintf("--role %s --expiry %dd", c.Role, hours/24)
	}
	if c.Exec {
		options += " --exec"
	}
	return "skep credentials add " + options + " " + UserArgument(c.User)
}

var plainUser = regexp.MustCompile(`^\w[\w.@-]*$`)

// UserArgument returns a user's name as the last argument of a shell command.
func UserArgument(user string) string {
	if plainUser.MatchString(user) {
		return user
	}
	return "-- '" + strings.ReplaceAll(user, "'", `'\''`) + "'"
}

// UserCertificateOf describes a certificate that has not been used.
func UserCertificateOf(cert *x509.Certificate) UserCertificate {
	return UserCertificate{User: cert.Subject.CommonName, Role: admin.RoleOf(cert).String(), Issued: pki.Issued(cert), Expires: cert.NotAfter, Exec: admin.GrantsExec(cert)}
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

// WithCertificate adds c to a list. If the list has that certificate already, the two entries are merged, and the
// later last use is kept.
func WithCertificate(list []UserCertificate, c UserCertificate) []UserCertificate {
	i := slices.IndexFunc(list, c.Same)
	if i < 0 {
		return append(list, c)
	}
	list[i].Exec = list[i].Exec || c.Exec // a stored entry may not record it
	if c.LastUse.After(list[i].LastUse) {
		list[i].LastUse = c.LastUse
	}
	return list
}

// StoredCertificate describes an entry of the swarm's list.
func StoredCertificate(u object.User) UserCertificate {
	c := UserCertificate{User: u.Name, Role: u.Role, Exec: u.Exec, Issued: time.Unix(0, u.Issued).UTC(), Expires: time.Unix(0, u.Expires).UTC()}
	if u.LastUse != 0 {
		c.LastUse = time.Unix(0, u.LastUse)
	}
	return c
}
