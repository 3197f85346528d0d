package dataplane

import (
	"context"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/net/balance"
	"skep/net/dns"
	"skep/net/endpoint"
	"skep/net/ingress"
	"skep/net/ipsec"
	"skep/net/overlay"
	"skep/net/wireguard"
)

// Attach manages the node's own networks. It is implemented by net/attach.
type Attach interface {
	Connect(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error)
	Disconnect(ctx context.Context, id string) error
	Retain(ctx context.Context, ids []string) error
	Attachment(id string) (endpoint.Attachment, bool)
	Attachments() []endpoint.Attachment
	// Amend changes the networks and the DNS configuration of an endpoint.
	Amend(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error)
	// Serves reports whether Connect would change nothing.
	Serves(e endpoint.Endpoint) bool
	// Firewall describes a firewall of the machine that blocks containers' traffic, if
	// there is one.
	Firewall(ctx context.Context) (problem string, err error)
	List(ctx context.Context) ([]network.Inspect, error)
	Stats(id string) (map[string]container.NetworkStats, error)
}

// Overlay carries frames between nodes. It is implemented by net/overlay.
type Overlay interface {
	Set(ctx context.Context, networks []*overlay.Network) error
	Attach(ctx context.Context, a overlay.Attachment) error
	Detach(ctx context.Context, id string, networks ...string) error
	Attached(id string) []overlay.Attachment
	Retain(ctx context.Context, ids []string) error
	Namespace(network string) (path string, ok bool)
	Inspect(ctx context.Context, network string) (overlay.State, error)
	Check(ctx context.Context) (repaired int, err error)
	Stats(id string) (map[string]container.NetworkStats, error)
	Repaired() uint64
}

// Tunnel is the node's end of WireGuard. It is implemented by net/wireguard.
type Tunnel interface {
	Set(ctx context.Context, s wireguard.State) error
	Fault() error
	Paths() []wireguard.Path
	Check(ctx context.Context) []wireguard.Path
}

// Mesh is the routing mesh. It is implemented by net/ingress.
type Mesh interface {
	Set(ctx context.Context, s ingress.State) error
	Join(ctx context.Context, m ingress.Container) error
	Check(ctx context.Context) (repaired int, err error)
	Inspect(ctx context.Context) (faults []string, err error)
	Conflicts() []ingress.Conflict
}

// Resolver is the containers' name server. It is implemented by net/dns.
type Resolver interface {
	Set(s dns.State)
	Open(ctx context.Context, c dns.Client) error
	Close(id string)
	Retain(ids []string)
	Check(ctx context.Context) (repaired int, err error)
}

// Encryption encrypts traffic between nodes. It is implemented by net/ipsec.
type Encryption interface {
	Set(ctx context.Context, s ipsec.State) error
	Check(ctx context.Context) (repaired int, err error)
	// Guards reports whether the kernel keeps encrypted networks from sending in the clear.
	Guards() bool
	// Boot returns another value whenever the kernel has lost the keys.
	Boot() string
}

// Balancer leads the virtual addresses of services to their tasks, in one container's
// namespace. It is implemented by net/balance.
type Balancer interface {
	Set(ctx context.Context, services []balance.Service) error
	Check(ctx context.Context) (repaired int, err error)
	Inspect(ctx context.Context) (differences int, err error)
	Close() error
}
