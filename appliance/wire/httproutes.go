package wire

import (
	"net/netip"

	"skep/store/httpspec"
)

// Proxy tells a node to run the proxy.
type Proxy struct {
	Trusted []netip.Prefix `cbor:"1,keyasint,omitempty"`
	// The others are those of the stored settings. A node below format level 4 is not sent them.
	Balancers  []netip.Prefix `cbor:"2,keyasint,omitempty" format:"4"`
	HealthPath string         `cbor:"3,keyasint,omitempty" format:"4"`
	LogSize    int64          `cbor:"4,keyasint,omitempty" format:"4"`
}

// ServiceRoutes are the HTTP routes of a service. Their backends are the service's endpoints on the routing mesh.
type ServiceRoutes struct {
	Service string  `cbor:"1,keyasint,omitempty"`
	Name    string  `cbor:"2,keyasint,omitempty"`
	Created int64   `cbor:"3,keyasint,omitempty"` // Unix nanoseconds
	Routes  []Route `cbor:"4,keyasint,omitempty"`
}

// Route is a route in which the secret of the certificate is named by its ID.
type Route struct {
	Spec httpspec.Route `cbor:"1,keyasint,omitempty"`
	// Users are bcrypt hashes by name.
	Users map[string]string `cbor:"2,keyasint,omitempty"`
}

// Certificate is a chain and its key, in PEM. Secret. Name is that of [httpspec.Route.Certificate].
type Certificate struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Chain []byte `cbor:"2,keyasint,omitempty"`
	Key   []byte `cbor:"3,keyasint,omitempty"`
}

// Challenge is the answer to a question of an ACME authority.
type Challenge struct {
	Token  string `cbor:"1,keyasint,omitempty"`
	Answer string `cbor:"2,keyasint,omitempty"`
}
