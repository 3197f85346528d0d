// Package httpspec reads the labels by which a service asks for routes of the HTTP proxy. It knows
// one service at a time: package httproute compares services with each other.
package httpspec

import (
	"net/netip"
	"slices"
	"strings"

	"skep/store/labelspec"
)

// The ports that the proxy takes on a node.
const (
	PortHTTP  = 80
	PortHTTPS = 443
)

// ChallengePath begins the paths at which an ACME authority asks for challenges.
const ChallengePath = "/.well-known/acme-challenge/"

// Limits for the labels of one service.
const (
	MaxRoutes = 32
	MaxHosts  = 100
	MaxRanges = 256
	MaxPath   = 256
)

// TLS says where the certificates of a route come from.
type TLS string

// The values of [TLS].
const (
	Auto       TLS = "auto"
	Off        TLS = "off"
	Internal   TLS = "internal"
	FromSecret TLS = "secret"
)

// Route leads requests for some hosts and a path to a port of a service's tasks. It is a part of the
// messages between nodes.
type Route struct {
	// Name is empty for the route of skep.http.host.
	Name string `cbor:"1,keyasint,omitempty"`
	// Hosts are in lower case and ASCII, without a final dot. One may be an IP address, or begin
	// with "*.", which stands for one label.
	Hosts []string `cbor:"2,keyasint,omitempty"`
	// Redirects are hosts that lead to the first of Hosts, whatever the path.
	Redirects []string `cbor:"3,keyasint,omitempty"`
	Port      uint16   `cbor:"4,keyasint,omitempty"`
	// Path is a prefix of whole segments. It is "/", or clean and without a final slash.
	Path  string `cbor:"5,keyasint,omitempty"`
	Strip bool   `cbor:"6,keyasint,omitempty"`
	TLS   TLS    `cbor:"7,keyasint,omitempty"`
	// Secret has the certificate and its key if TLS is FromSecret.
	Secret string `cbor:"8,keyasint,omitempty"`
	H2C    bool   `cbor:"9,keyasint,omitempty"`
	// Allow are the clients that may use the route; all if it is empty.
	Allow []netip.Prefix `cbor:"10,keyasint,omitempty"`
	// Auth is the secret that has the route's users; empty if it needs no password.
	Auth string `cbor:"11,keyasint,omitempty"`
	Options
	Delivery
}

// Names returns all hosts that the route answers for.
func (r *Route) Names() []string { return slices.Concat(r.Hosts, r.Redirects) }

// Certificate returns the key of the certificate for one of [Route.Names], and "" without TLS.
func (r *Route) Certificate(host string) string {
	switch r.TLS {
	case Off:
		return ""
	case FromSecret:
		return string(FromSecret) + "/" + r.Secret
	default:
		return string(r.TLS) + "/" + host
	}
}

// Label returns the name of the route's label for a key such as "host".
func (r *Route) Label(key string) string {
	if r.Name == "" {
		return labelspec.HTTPPrefix + key
	}
	return labelspec.HTTPPrefix + r.Name + "." + key
}

// Ports returns the ports that routes lead to, sorted.
func Ports(routes []Route) (ports []uint16) {
	for i := range routes {
		ports = append(ports, routes[i].Port)
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Wildcard reports whether a host stands for all names one label below another.
func Wildcard(host string) bool { return strings.HasPrefix(host, "*.") }
