package dataplane

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skep/appliance/wire"
	"skep/net/attach"
	"skep/net/balance"
	"skep/net/proxy"
	"skep/store/pace"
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
	Proxy func(context.Context, proxy.Config) error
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
// goroutine.
type Plane struct {
	cfg     Config
	wakeup  chan struct{} // size 1: wakes Run
	flushed chan struct{} // size 1: makes Run repair the mesh
	// unreached is the last result of [Plane.WatchReach].
	unreached atomic.Pointer[map[string][]netip.Addr]

	mu         sync.Mutex
	view       *wire.NetworkView             // guarded by mu; nil if the node is in no swarm
	ipsec      *wire.IPsecKeys               // guarded by mu
	viewSet    bool                          // guarded by mu; Set was called
	suspected  map[string]bool               // guarded by mu; nodes; it is replaced, not changed
	containers map[string]*attachedContainer // guarded by mu; by ID
	// leaving are endpoints of this node that are in a lower state than the managers
	// say, by task. It is replaced, not changed.
	leaving map[string]backendState // guarded by mu
	// roundsBegun and roundsEnded count the rounds of Run. roundEnd is closed when the
	// next one ends.
	roundsBegun, roundsEnded uint64                   // guarded by mu
	roundEnd                 chan struct{}            // guarded by mu
	busy                     map[string]chan struct{} // guarded by mu; containers that a call works on; closed when it returns
	// plan is the current one, which containers that connect follow. Only Run replaces
	// it.
	plan        *desired      // guarded by mu
	planChanged chan struct{} // guarded by mu; closed when plan is replaced
	// adopted are the networks of containers that an earlier process connected, until
	// there is a first plan.
	adopted map[string]bool // guarded by mu
	started time.Time
	// planErr is why the last plan was not applied, nil if it was.
	planErr error // guarded by mu
	// repaired counts the repairs of all subsystems but net/overlay, which counts its
	// own.
	repaired atomic.Uint64
	// hadNetworks is set once a plan had a network. Until then the port of the data path is not ours.
	hadNetworks atomic.Bool
	// encrypting is set if the kernel may encrypt. It is owned by Run.
	encrypting bool
	// guarded is what Guard has last applied, or nil. It is owned by Run.
	guarded *attach.Overlays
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
	p := &Plane{
		cfg: cfg, wakeup: make(chan struct{}, 1), suspected: map[string]bool{}, leaving: map[string]backendState{},
		containers: map[string]*attachedContainer{}, busy: map[string]chan struct{}{}, adopted: map[string]bool{},
		planChanged: make(chan struct{}), roundEnd: make(chan struct{}), started: time.Now(), encrypting: true, flushed: make(chan struct{}, 1),
	}
	for _, at := range cfg.Attach.Attachments() {
		if !followed(at.Endpoint) {
			continue
		}
		p.containers[at.ID] = &attachedContainer{endpoint: at.Endpoint.Clone(), attachment: at, up: true}
		for _, o := range at.Endpoint.Overlays {
			p.adopted[o.Network] = true
		}
	}
	return p
}

// Set sets the managers' view. If it is nil, the node is in no swarm, and all its
// networks of the swarm are removed. Set does not wait for the kernel.
func (p *Plane) Set(v *wire.NetworkView) {
	p.mu.Lock()
	p.view, p.viewSet = v, true
	if v == nil {
		p.ipsec = nil // another swarm has others
	}
	p.pruneLeaving()
	p.mu.Unlock()
	p.wake()
}

// Suspect tells that gossip suspects a node to be dead, or no longer does. While it
// does, the node's endpoints get no connections, unless their service has no others,
// and existing connections to them are cut.
func (p *Plane) Suspect(node string, dead bool) {
	p.mu.Lock()
	next := maps.Clone(p.suspected)
	if dead {
		next[node] = true
	} else {
		delete(next, node)
	}
	p.suspected = next
	p.mu.Unlock()
	p.wake()
}

// Flushed tells that the machine's packet filter may have lost the table of the routing mesh.
func (p *Plane) Flushed() { pace.Signal(p.flushed) }

// Refresh makes a new plan from the same view. It does not block.
func (p *Plane) Refresh() { p.wake() }

// wake makes Run apply the current state.
func (p *Plane) wake() {
	pace.Signal(p.wakeup)
}

// input returns the input of the next plan, and the last plan. ok is false if no plan
// is to be made yet; then in has only the node and the view.
func (p *Plane) input() (in input, last *desired, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.viewSet || p.holdsBack() {
		return input{self: thisNode{node: p.cfg.NodeID()}, view: p.view}, nil, false
	}
	in = input{
		self: thisNode{node: p.cfg.NodeID()}, view: p.view, suspected: p.suspected, leaving: p.leaving,
		ipsec: p.ipsec, attached: map[string]bool{},
	}
	if in.view != nil {
		in.self.mtu = p.cfg.MTU(in.view.Hosts[in.self.node].Address)
	}
	for _, c := range p.containers {
		for _, o := range c.endpoint.Overlays {
			in.attached[o.Network] = true
		}
	}
	return in, p.plan, true
}

// storedViewTimeout is how long the networks of an earlier process are kept as they
// are while the only view is the stored one.
const storedViewTimeout = 30 * time.Second

// holdsBack reports whether the view may be older than the networks that an earlier
// process made for containers which still run, or than the routes of its proxy. Applying
// such a view would disconnect them. The caller holds mu.
func (p *Plane) holdsBack() bool {
	if p.plan != nil || p.view == nil || !p.view.Stored || time.Since(p.started) >= storedViewTimeout {
		return false
	}
	for id := range p.adopted {
		if p.attached(id) {
			return true
		}
	}
	return p.cfg.EarlierProxy
}

// attached reports whether a container uses the network or waits for it. The caller
// holds mu.
func (p *Plane) attached(network string) bool {
	for _, c := range p.containers {
		for _, o := range c.endpoint.Overlays {
			if o.Network == network {
				return true
			}
		}
	}
	return false
}
