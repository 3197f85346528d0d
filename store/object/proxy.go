package object

import "github.com/moby/moby/api/types/swarm"

// KindProxy is the kind of [Proxy].
const KindProxy Kind = "proxy"

// ProxyID is the ID of the only [Proxy].
const ProxyID = "proxy"

// Proxy holds the settings of the swarm's HTTP proxy. It stays when the proxy is disabled, so that
// the keys in it do.
type Proxy struct {
	ID string
	swarm.Meta
	Enabled bool
	// Constraints choose the nodes that run the proxy. They are those of services.
	Constraints []string
	// Trusted are the ranges, in CIDR notation, whose X-Forwarded headers are believed.
	Trusted []string
	// Directory is the URL of the ACME authority. Roots are certificates, in PEM, that its server
	// is verified with beside the machine's.
	Directory string
	Roots     []byte
	Email     string
	// NoSelfCheck orders certificates without first fetching the challenge by the public name.
	NoSelfCheck bool
	// Balancers are the ranges, in CIDR notation, whose connections begin with a header of the PROXY protocol.
	Balancers []string `cbor:",omitempty"`
	// HealthPath is where each proxy tells a balancer whether to use it.
	HealthPath string `cbor:",omitempty"`
	// LogSize is the room for the access log on each node's disk, in bytes. With 0 it is in memory only.
	LogSize int64 `cbor:",omitempty"`
	// External binds a new account to one that the user has with the authority.
	External *ExternalAccount `cbor:",omitempty"`
	// DNS are the providers that answer the authority's challenges for their zones.
	DNS []DNSProvider `cbor:",omitempty"`
	// Account and Authority are written by the leader.
	Account   ACMEAccount
	Authority SiteAuthority
}

// ExternalAccount is an external account binding (RFC 8555, 7.3.4).
type ExternalAccount struct {
	KeyID string
	MAC   []byte // secret
}

// DNSProvider can change the records of a zone.
type DNSProvider struct {
	Zone, Kind string
	// Options depend on Kind. The values of Credentials are secret.
	Options, Credentials map[string]string
}

// ACMEAccount is the swarm's account with an authority. Only managers have it.
type ACMEAccount struct {
	// Directory and Email are those that the account was registered or last updated with.
	Directory, Email string
	URL              string
	Key              []byte // PEM, PKCS#8; secret
}

// SiteAuthority signs the certificates of private names. It is not the authority of the nodes.
type SiteAuthority struct {
	Cert []byte // PEM
	Key  []byte // PEM, PKCS#8; secret
}

// Kind implements [Object].
func (*Proxy) Kind() Kind { return KindProxy }

// Key implements [Object].
func (p *Proxy) Key() string { return p.ID }

// Metadata implements [Object].
func (p *Proxy) Metadata() *swarm.Meta { return &p.Meta }

// Clone implements [Object].
func (p *Proxy) Clone() Object { return deepCopy(p) }
