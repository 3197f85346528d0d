package dataplane

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"skep/appliance/wire"
	"skep/net/attach"
	"skep/net/balance"
	"skep/net/proxyconfig"
)

// Config configures a Plane. All fields are required unless they say otherwise.
type Config struct {
	// NodeID returns this node's ID in the swarm; empty while it is in none.
	NodeID  func() string
	Attach  Attach
	Overlay Overlay
	// Guard sets who may send frames to the overlays. It may be nil.
	Guard func(context.Context, attach.Overlays) error
	// Tunnel may be nil if no view has one.
	Tunnel Tunnel
	// Detours returns the managers that answer at an address which the view lacks, by node ID. It may be nil.
	// [Plane.Refresh] must follow a change.
	Detours func() map[string]netip.Addr
	Mesh    Mesh
	DNS     Resolver
	// Kernel prepares the kernel for the swarm's networks. Only its first call may take long,
	// and all return the same.
	Kernel func() Kernel
	// Balance opens the balancer of the namespace at path. It goes on with what an
	// earlier process left there.
	Balance func(ctx context.Context, path string) (Balancer, error)
	// ContainerName returns the name of a container. The default is none.
	ContainerName func(id string) string
	// MTU returns the MTU of the device that has the address. The default is 1500.
	MTU func(netip.Addr) int
	// PortTaken reports whether something has a UDP port. It may be nil.
	PortTaken func(port uint16) bool
	// Search returns the node's search domains. The default is none.
	Search func() []string
	// Mode returns the kernel's balancer, and why it is not IPVS if it is not. It is
	// implemented by net/balance's Probe.
	Mode func(context.Context) (mode balance.Mode, reason string, err error)
	// Echo and Lookup send the probes of [Plane.Check] from the namespace at path.
	// They are implemented by net/echo and net/dns.
	Echo   func(ctx context.Context, path string, sources, targets []netip.Addr) (map[netip.Addr]time.Duration, error)
	Lookup func(ctx context.Context, path, name string) ([]netip.Addr, error)
	// Proxy returns when the HTTP proxy follows a configuration. A port that it can't have is no
	// error, or no view would be acknowledged. It may be nil.
	Proxy func(context.Context, proxyconfig.Config) error
	// EarlierProxy is set if an earlier process has left a proxy.
	EarlierProxy bool
	// Addresses is given the floating addresses with each plan. It must not block. It may be nil.
	Addresses func(self string, all []wire.Address)
	// Acked is called with the versions that the kernel and the name server follow
	// now. It must not block. It may be nil.
	Acked func(wire.NetworksApplied)
	// HasSession reports whether a leader hears what Acked is called with. It may be nil.
	HasSession func() bool
	Logger     *slog.Logger
}

// Kernel is what the kernel has for networks.
type Kernel struct {
	// ESP is nil if the kernel cannot encrypt. Then there are no encrypted networks,
	// and NoESP says why.
	ESP   Encryption
	NoESP error
	// Lacks describes the parts that the kernel does not have.
	Lacks []string
}

// Plane manages the swarm's networks on this node. Its methods may be called from any
// goroutine. Its parts do the work, and its own methods report on it.
type Plane struct {
	cfg *Config
	*registry
	applier
	connector
	reachWatch
}

// New returns a Plane with the containers that an earlier process connected. It
// changes nothing until Set is called.
func New(cfg Config) *Plane {
	if cfg.MTU == nil {
		cfg.MTU = func(netip.Addr) int { return 1500 }
	}
	if cfg.ContainerName == nil {
		cfg.ContainerName = func(string) string { return "" }
	}
	if cfg.Search == nil {
		cfg.Search = func() []string { return nil }
	}
	if cfg.Acked == nil {
		cfg.Acked = func(wire.NetworksApplied) {}
	}
	reg := &registry{
		cfg: &cfg, wakeup: make(chan struct{}, 1), suspected: map[string]bool{}, leaving: map[string]backendState{},
		containers: map[string]*attachedContainer{}, adopted: map[string]bool{},
		planChanged: make(chan struct{}), roundEnd: make(chan struct{}), started: time.Now(),
	}
	for _, at := range cfg.Attach.Attachments() {
		if !followed(at.Endpoint) {
			continue
		}
		reg.containers[at.ID] = &attachedContainer{endpoint: at.Endpoint.Clone(), attachment: at, up: true}
		for _, o := range at.Endpoint.Overlays {
			reg.adopted[o.Network] = true
		}
	}
	return &Plane{
		cfg: &cfg, registry: reg, connector: connector{cfg: &cfg, reg: reg}, reachWatch: reachWatch{cfg: &cfg, reg: reg},
		applier: applier{cfg: &cfg, reg: reg, flushed: make(chan struct{}, 1), encrypting: true},
	}
}
