// Package proxyconfig describes what a node's proxy is to serve. The node's data plane plans it together with the
// networks, and package proxy serves it.
package proxyconfig

import (
	"bytes"
	"fmt"
	"net/netip"

	"skep/store/httpspec"
)

// Config is all that a proxy serves. It is not changed once it was handed over. With the zero value no
// proxy runs. The names of its fields are a format: a node also sends it to the proxy of another version.
type Config struct {
	// Namespace is the path of the network namespace from which backends are reached. It is empty if
	// there is none, and then there is no backend.
	Namespace string
	// HTTP says whether the node serves the ports 80 and 443.
	HTTP bool
	// Trusted are the clients whose X-Forwarded headers are believed.
	Trusted []netip.Prefix
	// Balancers are the peers whose connections begin with a header of the PROXY protocol.
	Balancers []netip.Prefix `json:",omitempty"`
	// HealthPath is where a balancer asks whether to use this proxy.
	HealthPath string `json:",omitempty"`
	// LogSize is the room for the access log on the node's disk, in bytes. With 0 there is none.
	LogSize int64 `json:",omitempty"`
	// Routes are in the order of their services' age. Of two for the same host and path, the first counts.
	Routes []Route
	// Certificates are by [httpspec.Route.Certificate]. One that is not issued yet is missing.
	Certificates map[string]KeyPair
	// Challenges are the answers to ACME's HTTP challenges, by token.
	Challenges map[string]string
	Relays     []Relay
}

// Route is a route of a service with the tasks that serve it.
type Route struct {
	httpspec.Route
	Service string // its name
	// Users are bcrypt hashes by name. If the route has Auth, nobody else is admitted.
	Users    map[string]string
	Backends []netip.AddrPort
	// Tasks has the IDs of the backends' tasks, for the log.
	Tasks map[netip.Addr]string `json:",omitempty"`
	// InGap is set while the service has no task because one is being replaced. The proxy then holds its requests.
	InGap bool `json:",omitempty"`
}

// KeyPair is a certificate chain and its key, in PEM. The key is secret.
type KeyPair struct{ Chain, Key []byte }

// Equal reports whether two pairs are the same.
func (p KeyPair) Equal(other KeyPair) bool {
	return bytes.Equal(p.Chain, other.Chain) && bytes.Equal(p.Key, other.Key)
}

// Relay is a published port that answers on IPv6.
type Relay struct {
	Service string // its name
	UDP     bool
	Port    uint16
	// Address is the zero value for all addresses.
	Address netip.Addr `json:",omitzero"`
	// Backends get new connections. Those to Draining ones go on, and all others are cut.
	Backends, Draining []netip.AddrPort
	// Private limits a TCP port to clients with private addresses, and to Nodes. The packet filter does that too, but the
	// socket would be open whenever a firewall's reload has removed those rules.
	Private bool         `json:",omitempty"`
	Nodes   []netip.Addr `json:",omitempty"`
}

// Port is a port on all addresses of one family, or on one address of IPv6.
type Port struct {
	Number    uint16
	UDP, IPv6 bool
	Address   netip.Addr `json:",omitzero"`
}

func (p Port) String() string {
	protocol, family := "tcp", "IPv4"
	if p.UDP {
		protocol = "udp"
	}
	if p.IPv6 {
		family = "IPv6"
	}
	if p.Address.IsValid() {
		family = p.Address.String()
	}
	return fmt.Sprintf("%d/%s on %s", p.Number, protocol, family)
}

// IsWeb reports whether p is the port of HTTP or HTTPS.
func (p Port) IsWeb() bool {
	return !p.UDP && (p.Number == httpspec.PortHTTP || p.Number == httpspec.PortHTTPS)
}

// Published returns the port at which the relay listens.
func (r *Relay) Published() Port {
	return Port{Number: r.Port, UDP: r.UDP, IPv6: true, Address: r.Address}
}

// Ports returns the ports that c needs, each with the service that it relays, or "" for those of HTTP.
func (c *Config) Ports() map[Port]string {
	ports := map[Port]string{}
	for i := range c.Relays {
		ports[c.Relays[i].Published()] = c.Relays[i].Service
	}
	if c.HTTP {
		for _, number := range []uint16{httpspec.PortHTTP, httpspec.PortHTTPS} {
			ports[Port{Number: number}], ports[Port{Number: number, IPv6: true}] = "", ""
		}
	}
	return ports
}

// WithoutOptions returns c for a proxy that ignores the options of routes. It closes the routes that need them.
func (c *Config) WithoutOptions() Config {
	older := *c
	older.Routes = nil
	for _, r := range c.Routes {
		if r.NeedsOptions() {
			r.Users = nil
		}
		r.Route = r.WithoutOptions()
		older.Routes = append(older.Routes, r)
	}
	return older
}
