package api

import (
	"time"

	"skep/store/latency"
)

// Skep has a built-in HTTP proxy. A service declares a "route" in its skep.http.* labels, and the proxy then passes
// the requests for that host name and path to the service's tasks. This file has the status that "skep http ls"
// shows, and the settings that "skep http enable" changes.
//
// Certificates come from an ACME authority, whose URL is the Directory. Constraints select the nodes that run the
// proxy. Trusted and Balancers are the address ranges of proxies and load balancers in front of it.

// The paths of the routes. HTTPTrafficPath and HTTPRequestsPath are about one node.
const (
	HTTPStatusPath   = "/skep/http"
	HTTPEnablePath   = HTTPStatusPath + "/enable"
	HTTPDisablePath  = HTTPStatusPath + "/disable"
	HTTPRootPath     = HTTPStatusPath + "/ca"
	HTTPTrafficPath  = HTTPStatusPath + "/traffic"
	HTTPRequestsPath = HTTPStatusPath + "/requests"
)

// HTTPStatus is the state of the HTTP proxy. It lists routes also while the proxy is not enabled.
type HTTPStatus struct {
	Enabled  bool
	Settings HTTPSettings
	// Nodes are those that are to run the proxy.
	Nodes []HTTPNode
	// Routes are sorted by their first host, and then by path.
	Routes []HTTPRoute
	// Certificates are those that the routes use.
	Certificates []HTTPCertificate
}

// HTTPSettings are those of the proxy.
type HTTPSettings struct {
	// KeyID is that of the external account binding.
	KeyID string        `json:",omitempty"`
	DNS   []DNSProvider `json:",omitempty"`

	Email, Directory     string
	Constraints, Trusted []string
	SelfCheck            bool
	// Balancers speak the PROXY protocol. LogSize is the room for each node's access log, in bytes.
	Balancers  []string `json:",omitempty"`
	HealthPath string   `json:",omitempty"`
	LogSize    int64    `json:",omitempty"`
}

// HTTPChange is the body of a request that enables the proxy. A field that is nil keeps its value.
type HTTPChange struct {
	// Replace confirms that another directory replaces valid certificates.
	Replace bool         `json:",omitempty"`
	Binding *ACMEBinding `json:",omitempty"`

	Email, Directory *string
	// Roots are certificates in PEM that verify the directory's server.
	Roots                *string
	Constraints, Trusted *[]string
	SelfCheck            *bool
	Balancers            *[]string `json:",omitempty"`
	HealthPath           *string   `json:",omitempty"`
	LogSize              *int64    `json:",omitempty"`
}

// HTTPNode is a node that is to run the proxy.
type HTTPNode struct {
	ID, Name string
	Up       bool
	// Outdated names the services that have changed since the node's process went away.
	Outdated []string `json:",omitempty"`
	// Error is why the counts lack those of a node that is up.
	Error string `json:",omitempty"`
	// Starting is set until the node has tried to bind the ports 80 and 443.
	Starting bool `json:",omitempty"`
	// Fault is why the node cannot serve sites, such as a port that another program has.
	Fault string `json:",omitempty"`
	// Lacks says which settings and labels its version can't follow.
	Lacks []string `json:",omitempty"`
}

// HTTPRoute is a route of a service.
type HTTPRoute struct {
	Service, ServiceID string
	// Name is empty for the route of skep.http.host.
	Name string
	// Hosts are served, and Redirects lead to the first of them.
	Hosts, Redirects []string
	Path             string
	Port             uint16
	// TLS is auto, off, internal or secret.
	TLS string
	// Restricted is set if the route has allowed ranges, and Auth if it needs a password.
	Restricted, Auth bool
	// ForwardAuth is set if another route decides who is admitted.
	ForwardAuth bool `json:",omitempty"`
	// Maintenance is set while visitors get a page of the proxy.
	Maintenance bool `json:",omitempty"`
	// Backends counts the tasks that take requests.
	Backends int
	// Recent counts the requests of the last five minutes to all routes of the service, on all nodes.
	Recent HTTPCounts
	// Latency is that of this route alone, in the same time. It is zero without a response.
	Latency Latency `json:",omitzero"`
	// Error is why the route is not served as its labels say.
	Error string `json:",omitempty"`
}

// Latency has percentiles of the time until a task's response began.
type Latency struct{ P50, P95, P99 time.Duration }

// LatencyOf estimates the percentiles of a histogram.
func LatencyOf(h latency.Histogram) Latency {
	return Latency{P50: h.Quantile(0.5), P95: h.Quantile(0.95), P99: h.Quantile(0.99)}
}

// The states of a certificate.
const (
	CertificateValid    = "valid"
	CertificateExpiring = "expiring" // less than a sixth of its life is left
	CertificateExpired  = "expired"
	CertificatePending  = "pending" // there is none yet, and nothing has failed
	CertificateFailed   = "failed"  // there is none, and Error says why
)

// HTTPCertificate is the certificate of a host.
type HTTPCertificate struct {
	Host string
	// Source is auto, internal or secret:NAME.
	Source string
	State  string
	// Service is the name of a service that uses it.
	Service string
	Issuer  string `json:",omitempty"`
	// Wanted is since when a route needs a pending one.
	Wanted   time.Time `json:",omitzero"`
	NotAfter time.Time `json:",omitzero"`
	// Next is when the leader renews it, or tries again.
	Next time.Time `json:",omitzero"`
	// Asked is set from a user's request for a renewal until the attempt has ended.
	Asked bool `json:",omitempty"`
	// Error is why the last attempt to get or renew it failed.
	Error string `json:",omitempty"`
}

// HTTPRoot is the certificate, in PEM, of the authority for routes whose tls is internal.
type HTTPRoot struct{ Certificate string }
