// Package config is the node file, /etc/swarm.yaml: its types, defaults and
// validation.
//
// [Parse] reports all problems of a file at once, each with its line, its column and the
// values that are valid. Any file that Parse accepts is complete enough to start a node with. Parse
// rejects hostile files (too large, with aliases, nested deeply) quickly.
//
// Each key is declared once, as a [field]: how it is read and shown, when a change to it takes
// effect, and its row in the manual.
//
// The package does not examine the machine. Whether a path or an interface exists is
// checked when the node starts.
package config

import (
	"net/netip"
	"time"
)

// MaxSize is the maximum size of a node file in bytes.
const MaxSize = 1 << 20

// Config is a node file with its defaults filled in.
type Config struct {
	// Hostname is empty if the node uses the machine's hostname.
	Hostname   string
	DataDir    string
	Swarm      Swarm
	Admin      Admin
	Registries []Registry
	Images     Images
	Containers Containers
	Pool       NodePool
	Network    Network
	OS         OS
	Log        Log
	Proxy      Proxy
	// History is nil unless the file has the key. See [Config.KeepsHistory].
	History *bool
	// Authorities sign the certificates of servers, besides those of the system.
	Authorities []Material
	Machine
}

// KeepsHistory reports whether the node records its usage and events.
func (c *Config) KeepsHistory() bool { return c.History == nil || *c.History }

// Swarm says how the node takes part in a swarm.
type Swarm struct {
	// Listen is host:port; the host is an address or an interface's name.
	Listen string
	// Advertise is an address or an interface's name. If it is empty, the node chooses one.
	Advertise    string
	DataPath     DataPath
	Availability string // active, pause or drain
	Labels       map[string]string
	// GenericResources are what tasks can reserve on this node besides processors and memory.
	GenericResources []GenericResource
	// Init and Join are used only by a node that has no state yet. At most one is set.
	Init *Init
	Join *Join
}

// DataPath is the address for the traffic between containers on different nodes.
type DataPath struct {
	Address string // empty: as Advertise
	Port    uint16
	// WireGuard is for a swarm that this node founds. If it is nil, one with a public address gets it.
	WireGuard *bool
}

// Init has the settings of a new swarm.
type Init struct {
	Autolock    bool
	CertExpiry  time.Duration
	AddressPool []Pool
}

// Pool is a range of addresses that networks take their subnets from.
type Pool struct {
	Base netip.Prefix
	Size int // prefix length of each subnet
}

// Join says how to join a swarm.
type Join struct {
	Token    Material
	Managers []string // host:port
}

// Admin is the admin API.
type Admin struct {
	Listen []Listener
	// Hosts are further names and addresses by which tcp clients reach the node. They are
	// in its certificate.
	Hosts []string
	TLS   TLS
	// Groups maps the ID of a Unix group to the role (viewer, operator or
	// admin) that its members have on the unix socket.
	Groups map[uint32]string
	// LocalExecOnly forbids exec and attach in this node's containers from other nodes.
	LocalExecOnly bool
}

// Listener is one address of the admin API.
type Listener struct {
	Network string // unix, vsock or tcp
	// Address is a path, a port or host:port.
	Address string
}

// TLS secures the admin API's tcp listeners.
type TLS struct {
	// ClientCA signs the certificates of operators.
	ClientCA Material
	// Cert and Key are the server's. If both are empty, the node creates them.
	Cert, Key Material
	// ServerCA has the certificate and the key of the authority that signs a certificate
	// that the node creates. If it is empty, the certificate is self-signed.
	ServerCA Material
}

// Registry has the settings for one registry.
type Registry struct {
	Host    string
	Mirrors []string // URLs, tried in order before Host
	// Insecure allows plain HTTP and unverified certificates.
	Insecure bool
	CA       Material
	Username string
	Password Material
	// Helper names the program docker-credential-HELPER, which has the login.
	Helper string
}

// Images says which images a node loads at its start, and which it runs.
type Images struct {
	// Preload lists archives, layouts and directories of them.
	Preload []string
	// Keep stops the removal of unused images from a disk that fills up.
	Keep bool
	// Trust has the rules for the images that may run. Without rules all may.
	Trust []TrustRule
}

// Log has the settings of the node's log.
type Log struct {
	Level  string // debug, info, warn or error
	Format string // text or json
}

// Default returns the configuration of a node with an empty node file.
func Default() *Config {
	return &Config{
		DataDir: "/var/lib/skep",
		Swarm: Swarm{
			Listen:       "0.0.0.0:2377",
			DataPath:     DataPath{Port: 4789},
			Availability: "active",
		},
		Admin: Admin{Listen: []Listener{{Network: "unix", Address: "/run/skep.sock"}}},
		Pool:  NodePool{Strategy: "spread"},
		Log:   Log{Level: "info", Format: "text"},
	}
}

// Load reads and parses the node file at path. If the file has problems, the error is an
// [Error].
func Load(path string) (*Config, error) {
	b, err := readCapped(path)
	if err != nil {
		return nil, err
	}
	return Parse(b, path)
}
