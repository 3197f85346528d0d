// Package gossip finds dead nodes of a swarm within seconds, by the memberlist
// protocol on port 7946.
//
// [Gossip.Set] sets the swarm's nodes, their addresses and the keys. Without keys the
// package does not listen. Packets from other addresses are ignored, and a node is
// accepted only at its own address. All packets are encrypted and bound to the swarm.
//
// A report is a suspicion, not a fact: every node of the swarm has the keys, and can lie about all others. So nothing
// may be decided by it alone. Gossip carries no data except the boot ID and the version of each node. It does not make,
// store or distribute keys.
//
// In a swarm of 20 nodes, all know of a crash after 2.3 s (mean of ten, on two cores).
// If two runs of one node alternate, its data directory was copied to another machine,
// which is logged.
package gossip

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"skep/net/link"
	"skep/store/pace"
	"skep/store/tunnel"
)

const (
	// Port is the port of gossip on all nodes; only tests use another one.
	Port = 7946

	// listenRetry is how long Run waits before it tries again to listen on a port that
	// is in use.
	listenRetry = 2 * time.Second
	// rejoinInterval is how often missing nodes are contacted.
	rejoinInterval = 2 * time.Second
)

// Config configures a Gossip.
type Config struct {
	Port    uint16 // the default is Port
	Version string // of this node's program
	// Seen is called when a node has joined or restarted, and [Gossip.VersionOf] has its version. It must not block, and
	// may be nil.
	Seen func(node string)
	// Tunnel has the sockets if the nodes' addresses are inside it.
	Tunnel link.Tunnel
	Logger *slog.Logger
	// Changed is called when a node is suspected to be dead, and when it no longer is.
	// It must not block.
	Changed func(node string, alive bool)
}

// State is the wanted state. With the zero State, the node does not gossip.
type State struct {
	Cluster, NodeID string
	// Peers are the nodes of the swarm, this one too. It listens on its own address in
	// the list.
	Peers []Peer
	// Version is that of Keys. They have 32 bytes each, and the first one encrypts.
	Version uint64
	Keys    [][]byte
}

// Peer is a node of the swarm.
type Peer struct {
	NodeID string
	Addr   netip.Addr
}

// own returns this node's address. It is not valid if the node is not listed.
func (s *State) own() netip.Addr {
	for _, p := range s.Peers {
		if p.NodeID == s.NodeID && s.NodeID != "" {
			return p.Addr
		}
	}
	return netip.Addr{}
}

// Gossip is this node's part in gossip.
type Gossip struct {
	cfg     Config
	network network
	boot    [bootSize]byte // identifies this run of the node
	changed chan struct{}  // size 1: want has changed
	// running is set while the node gossips. Run owns it.
	running atomic.Pointer[localPeer]

	mu        sync.Mutex
	want      State             // guarded by mu
	suspected map[string]bool   // guarded by mu: nodes that Changed has reported as dead
	versions  map[string]string // guarded by mu: of the nodes' programs
	failure   error             // guarded by mu: why gossip could not start
}

// New returns a Gossip that does nothing until Set is called.
func New(cfg Config) *Gossip {
	if cfg.Port == 0 {
		cfg.Port = Port
	}
	g := &Gossip{
		cfg: cfg, network: sockets{cfg.Tunnel}, changed: make(chan struct{}, 1),
		suspected: map[string]bool{}, versions: map[string]string{},
	}
	_, _ = rand.Read(g.boot[:]) // which never fails
	return g
}

// Set sets the wanted state. It may be called at any time and does not wait.
func (g *Gossip) Set(s State) {
	g.mu.Lock()
	g.want = s
	g.mu.Unlock()
	pace.Signal(g.changed)
}

// Addr returns a listed node's address.
func (g *Gossip) Addr(node string) (addr netip.Addr) {
	if p := g.running.Load(); p != nil {
		addr = p.peers.Load().addr[node]
	}
	return addr
}

// VersionOf returns the version of a node's program, or "" unless the node seems alive: a dead one may have been
// upgraded since.
func (g *Gossip) VersionOf(node string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.suspected[node] {
		return ""
	}
	return g.versions[node]
}

// Failure returns why the node does not gossip although it should, or "".
func (g *Gossip) Failure() string {
	if _, err := g.lastFailure(); err != nil {
		return err.Error()
	}
	return ""
}

// Foreign returns the address at which the node is listed if the machine does not have it, as behind NAT.
// Otherwise it is invalid.
func (g *Gossip) Foreign() netip.Addr {
	if own, err := g.lastFailure(); errors.Is(err, syscall.EADDRNOTAVAIL) {
		return own
	}
	return netip.Addr{}
}

func (g *Gossip) lastFailure() (own netip.Addr, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	own = g.want.own()
	if len(g.want.Keys) == 0 || !own.IsValid() || waitsForTunnel(own, g.failure) {
		return own, nil
	}
	return own, g.failure
}

// waitsForTunnel reports whether gossip cannot listen only because the tunnel's namespace or address is not
// there yet. The tunnel reports its own faults.
func waitsForTunnel(own netip.Addr, err error) bool {
	return tunnel.Has(own) && (errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.EADDRNOTAVAIL))
}

// Run follows the wanted state until ctx ends. It logs errors, and the node goes on
// without gossip.
func (g *Gossip) Run(ctx context.Context) error {
	defer g.stop()
	look := time.NewTicker(rejoinInterval)
	defer look.Stop()
	var again time.Time // the time of the next attempt to listen
	for {
		g.mu.Lock()
		want := g.want
		g.mu.Unlock()
		if p := g.running.Load(); p != nil && !p.accepts(&want) {
			g.stop()
			again = time.Time{}
		}
		if g.running.Load() == nil && len(want.Keys) > 0 && want.own().IsValid() && !time.Now().Before(again) {
			p, err := g.start(ctx, &want)
			if err != nil {
				again = time.Now().Add(listenRetry)
			}
			if err != nil && err.Error() != g.Failure() && !waitsForTunnel(want.own(), err) {
				g.cfg.Logger.WarnContext(ctx, "could not start gossip", "addr", want.own(), "port", g.cfg.Port, "err", err)
			}
			g.running.Store(p)
			g.mu.Lock()
			g.failure = err
			g.mu.Unlock()
		}
		if p := g.running.Load(); p != nil {
			before := p.version
			if err := p.update(&want); err != nil {
				g.cfg.Logger.WarnContext(ctx, "could not change gossip keys", "version", want.Version, "err", err)
			}
			if p.version != before {
				g.cfg.Logger.DebugContext(ctx, "changed gossip keys", "version", p.version, "keys", len(want.Keys))
			}
			g.forgetUnlisted(p.peers.Load())
			p.reconnect()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-g.changed:
		case <-look.C:
		}
	}
}

func (g *Gossip) stop() {
	p := g.running.Swap(nil)
	if p == nil {
		return
	}
	if err := p.close(); err != nil {
		g.cfg.Logger.Debug("gossip ended", "err", err)
	}
	g.forgetUnlisted(&peers{})
}

// setAlive calls Changed if the state of a node has changed.
func (g *Gossip) setAlive(node string, alive bool) {
	g.mu.Lock()
	was := g.suspected[node]
	if alive {
		delete(g.suspected, node)
	} else {
		g.suspected[node] = true
	}
	g.mu.Unlock()
	if was == alive {
		g.cfg.Changed(node, alive)
	}
}

// forgetUnlisted ends the suspicion of nodes that are not listed any more.
func (g *Gossip) forgetUnlisted(p *peers) {
	g.mu.Lock()
	maps.DeleteFunc(g.versions, func(node, _ string) bool { return !p.addr[node].IsValid() })
	dead := slices.Sorted(maps.Keys(g.suspected))
	g.mu.Unlock()
	for _, node := range dead {
		if _, ok := p.addr[node]; !ok {
			g.setAlive(node, true)
		}
	}
}
