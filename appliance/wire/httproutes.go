package wire

import (
	"net/netip"

	"skep/store/httpspec"
)

// These messages configure a node's HTTP proxy, which passes the requests for a host name and a path to a service.
// The leader sends each as an [EdgeFact] in the node's view of the networks.

// Proxy tells a node to run the proxy.
type Proxy struct {
	// Trusted are the proxies in front of this one whose forwarding headers are believed.
	Trusted []netip.Prefix `cbor:"1,keyasint,omitempty"`
	// Balancers send the PROXY protocol. HealthPath is where they can check the proxy. LogSize limits the access log.
	Balancers  []netip.Prefix `cbor:"2,keyasint,omitempty"`
	HealthPath string         `cbor:"3,keyasint,omitempty"`
	LogSize    int64          `cbor:"4,keyasint,omitempty"`
}

// ServiceRoutes are the HTTP routes of a service. Their backends are the service's endpoints on the routing mesh.
type ServiceRoutes struct {
	Service string  `cbor:"1,keyasint,omitempty"`
	Name    string  `cbor:"2,keyasint,omitempty"`
	Created int64   `cbor:"3,keyasint,omitempty"` // Unix nanoseconds
	Routes  []Route `cbor:"4,keyasint,omitempty"`
}

// Gap says that a service has no task because one is being replaced, so that the proxy is to hold its requests. A node
// below format level 7 can't decode it.
type Gap struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Route is one HTTP route. If its certificate comes from a secret, Spec names that secret by its ID.
type Route struct {
	Spec httpspec.Route `cbor:"1,keyasint,omitempty"`
	// Users are bcrypt hashes by name.
	Users map[string]string `cbor:"2,keyasint,omitempty"`
}

// Certificate is a chain and its private key, in PEM, so it must not be logged. Name is the result of
// [httpspec.Route.Certificate] for the routes that use it.
type Certificate struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Chain []byte `cbor:"2,keyasint,omitempty"`
	Key   []byte `cbor:"3,keyasint,omitempty"`
}

// Challenge is an ACME challenge (http-01): the proxy replies with Answer when the authority requests Token.
type Challenge struct {
	Token  string `cbor:"1,keyasint,omitempty"`
	Answer string `cbor:"2,keyasint,omitempty"`
}
