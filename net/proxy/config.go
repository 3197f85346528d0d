// Package proxy is the swarm's HTTP proxy, and the relay for published ports on IPv6.
package proxy

import (
	"net/netip"

	"skep/store/httpspec"
)

// Config is all that a proxy serves. It is not changed once it was handed over. With the zero value no
// proxy runs.
type Config struct {
	// Namespace is the path of the network namespace from which backends are reached. It is empty if
	// there is none, and then there is no backend.
	Namespace string
	// HTTP says whether the node serves the ports 80 and 443.
	HTTP bool
	// Trusted are the clients whose X-Forwarded headers are believed.
	Trusted []netip.Prefix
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
}

// KeyPair is a certificate chain and its key, in PEM. The key is secret.
type KeyPair struct{ Chain, Key []byte }

// Relay is a published port that answers on IPv6.
type Relay struct {
	Service string // its name
	UDP     bool
	Port    uint16
	// Backends get new connections. Those to Draining ones go on, and all others are cut.
	Backends, Draining []netip.AddrPort
}
