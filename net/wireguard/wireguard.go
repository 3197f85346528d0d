package wireguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync"

	"skep/net/link"
	"skep/store/pace"
	"skep/store/tunnel"
)

// Config configures a Tunnel.
type Config struct {
	Namespace link.Tunnel
	// Machine is the path of the namespace that gets the UDP socket. It is empty for that of the process.
	Machine string
	// Scope distinguishes the nodes of one machine.
	Scope string
	// Key returns the node's newest private key.
	Key func() [32]byte
	// Detach lets the process of wireguard-go outlive the node's service.
	Detach func(pid int) error
	Logger *slog.Logger
}

// State is the wanted state. With the zero State there is no tunnel.
type State struct {
	// Port is the UDP port of all nodes.
	Port uint16
	// Slot is this node's number, from which its addresses follow. Key is its public key as the other nodes know it.
	Slot int
	Key  string
	// Peers are the other nodes, in the order of their slots.
	Peers []Peer
}

// Peer is another node.
type Peer struct {
	Node string
	Slot int
	// Key is empty until the node has reported one.
	Key string
	// Endpoints are the addresses at which its machine may be reached, the likeliest first.
	Endpoints []netip.Addr
	// Relays is set if it may forward, and so read, the traffic of others.
	Relays bool
	// Away is set while its containers run but Skep does not, so that it learns no new keys. Down is set if it
	// is known to be gone.
	Away, Down bool
}

// Tunnel is this node's end of the WireGuard tunnel. [Tunnel.Set] stores the wanted state. [Tunnel.Run] has two loops
// that wake each other: one configures the device, and one pings the peers to find out which are reached directly. Its
// methods may be called from any goroutine.
type Tunnel struct {
	cfg    Config
	device device
	// changed wakes the loop that configures the device, and configured the one that probes.
	changed, configured chan struct{}

	mu    sync.Mutex
	want  *State // guarded by mu; nil before the first Set
	paths paths  // guarded by mu
	inUse string // guarded by mu; the public key of the device
	fault error  // guarded by mu; why the device is not as it should be
}

// New returns a Tunnel that leaves everything as it is until Set is called.
func New(cfg Config) *Tunnel {
	return &Tunnel{
		cfg: cfg, changed: make(chan struct{}, 1), configured: make(chan struct{}, 1),
		device: device{name: "wg" + cfg.Scope, namespace: string(cfg.Namespace), machine: cfg.Machine, detach: cfg.Detach},
	}
}

// Set sets the wanted state. When it returns, the namespace has the node's addresses; or, without a tunnel,
// the port is free. [Tunnel.Run] does the rest.
func (t *Tunnel) Set(ctx context.Context, s State) (err error) {
	t.mu.Lock()
	same := t.want != nil && reflect.DeepEqual(*t.want, s)
	t.mu.Unlock()
	if same {
		return nil
	}
	if s.Port == 0 {
		err = t.device.remove(ctx)
	} else {
		err = t.device.prepareNamespace(s.Slot)
	}
	if err != nil {
		return fmt.Errorf("set up WireGuard: %w", err)
	}
	t.mu.Lock()
	t.want = &s
	t.mu.Unlock()
	pace.Signal(t.changed)
	return nil
}

// Run keeps the device as it should be, and chooses the paths, until ctx ends.
func (t *Tunnel) Run(ctx context.Context) error {
	var probing sync.WaitGroup
	defer probing.Wait()
	probing.Go(func() { t.keepProbing(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.changed:
		}
		err := t.converge(ctx)
		if ctx.Err() != nil {
			return nil
		}
		t.mu.Lock()
		isNew := err != nil && (t.fault == nil || t.fault.Error() != err.Error())
		t.fault = err
		t.mu.Unlock()
		if isNew {
			t.cfg.Logger.WarnContext(ctx, "could not set up WireGuard", "err", err)
		}
		pace.Signal(t.configured)
	}
}

// converge reads the device, replaces it if it is missing or unusable, and gives it the wanted keys, peers and routes.
func (t *Tunnel) converge(ctx context.Context) error {
	s := t.state()
	if len(s.Peers) == 0 { // a node that is alone needs no port and no process
		t.mu.Lock()
		t.paths = nil
		t.mu.Unlock()
		return t.device.remove(ctx)
	}
	have, usable, err := t.device.read(ctx)
	if err != nil {
		return err
	}
	private := chooseKey(s.Key, t.cfg.Key(), have.private)
	t.mu.Lock()
	t.paths = observe(t.paths, s, have)
	t.inUse = tunnel.PublicKey(private)
	t.mu.Unlock()
	if !usable {
		if err = t.device.replace(ctx, s.Port); err != nil {
			return err
		}
		have = settings{port: s.Port}
	}
	t.mu.Lock()
	c := plan(t.paths, s, private, have)
	narrow := t.paths.isNarrow() // some path drops packets of full size
	t.mu.Unlock()
	if !c.empty() {
		if err = t.device.configure(ctx, c); err != nil {
			return err
		}
	}
	mtu := tunnel.MTU
	if narrow {
		mtu = narrowMTU
	}
	return t.device.route(s.Slot, mtu)
}

func (t *Tunnel) state() State {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.want == nil {
		return State{}
	}
	return *t.want
}

// PublicKey returns the public key that the managers should announce for this node. It holds a new key back while a peer
// is away. That peer could not learn the key and would be cut off from this node, so the leases of its volumes might
// lapse and stop its containers.
func (t *Tunnel) PublicKey() string {
	s := t.state()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inUse != "" && t.inUse == s.Key && slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Away }) {
		return s.Key
	}
	return tunnel.PublicKey(t.cfg.Key())
}

// Fault returns why the device is not as it should be, or nil.
func (t *Tunnel) Fault() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.fault
}

// Destroy removes the device and the namespace. Run must not be running.
func (t *Tunnel) Destroy(ctx context.Context) error {
	return errors.Join(t.device.remove(ctx), link.Remove(string(t.cfg.Namespace)))
}
