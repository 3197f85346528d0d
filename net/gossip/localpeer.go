package gossip

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"skep/store/tunnel"
)

// joinAtOnce is how many nodes an isolated node contacts at a time.
const joinAtOnce = 5

// localPeer is this node while it gossips.
type localPeer struct {
	cluster, node string
	addr          netip.AddrPort
	version       uint64 // of the keys; owned by Run
	peers         atomic.Pointer[peers]
	keyring       *memberlist.Keyring
	transport     *transport
	list          *memberlist.Memberlist
	// joining is the number of nodes that are being contacted by goroutines of
	// running.
	joining atomic.Int32
	running sync.WaitGroup
}

// peers are the listed nodes. A value is never changed.
type peers struct {
	addr map[string]netip.Addr // by node
	from map[netip.Addr]bool
}

func newPeers(all []Peer) *peers {
	p := &peers{addr: map[string]netip.Addr{}, from: map[netip.Addr]bool{}}
	for _, q := range all {
		p.addr[q.NodeID], p.from[q.Addr] = q.Addr, true
	}
	return p
}

func (g *Gossip) start(ctx context.Context, s *State) (*localPeer, error) {
	p := &localPeer{version: s.Version, cluster: s.Cluster, node: s.NodeID, addr: netip.AddrPortFrom(s.own(), g.cfg.Port)}
	p.peers.Store(newPeers(s.Peers))
	var err error
	if p.keyring, err = memberlist.NewKeyring(s.Keys, s.Keys[0]); err != nil {
		return nil, err
	}
	p.transport, err = listen(ctx, p.addr, p.peers.Load, g.network)
	if err != nil {
		return nil, err
	}
	p.list, err = memberlist.Create(p.config(g))
	if err != nil {
		return nil, fmt.Errorf("start gossip: %w", err) // which has closed the transport
	}
	return p, nil
}

// config returns memberlist's configuration. It is tuned so that all nodes know of a
// crash after 1.5 to 3 seconds: in a swarm of 20, a node is probed within 0.4 s on
// average, suspected 0.4 s later, and declared dead after another 1.6 s without
// objection.
func (p *localPeer) config(g *Gossip) *memberlist.Config {
	d := &delegate{gossip: g, peers: p.peers.Load, node: p.node, port: p.addr.Port(), boots: map[string]*boots{}}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = p.node, p.cluster
	c.Transport = p.transport
	c.BindAddr, c.BindPort = p.addr.Addr().String(), int(p.addr.Port())
	c.AdvertiseAddr, c.AdvertisePort = c.BindAddr, c.BindPort
	c.ProtocolVersion = memberlist.ProtocolVersionMax
	c.ProbeInterval, c.ProbeTimeout = 400*time.Millisecond, 200*time.Millisecond
	c.SuspicionMult, c.SuspicionMaxTimeoutMult = 3, 3
	c.GossipInterval = 100 * time.Millisecond
	c.TCPTimeout = 2 * time.Second
	c.DeadNodeReclaimTime = time.Millisecond // a node may come back at another address
	c.UDPBufferSize = 1400
	if tunnel.Has(p.addr.Addr()) { // packets cross the internet, through a relay twice
		c.ProbeInterval, c.ProbeTimeout = time.Second, 600*time.Millisecond
		c.UDPBufferSize = 1100
	}
	c.EnableCompression = false
	c.RequireNodeNames = true
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = true, true
	c.Keyring = p.keyring
	c.Delegate, c.Events, c.Alive, c.Merge = d, d, d, d
	// Packets of strangers cause many messages, which are logged at level debug.
	c.LogOutput, c.Logger = nil, log.New(logWriter{g.cfg.Logger}, "", 0)
	return c
}

type logWriter struct{ logger *slog.Logger }

func (w logWriter) Write(b []byte) (int, error) {
	w.logger.Debug("memberlist", "text", strings.TrimSpace(string(b)))
	return len(b), nil
}

// accepts reports whether the node can follow s without a restart of memberlist.
func (p *localPeer) accepts(s *State) bool {
	return len(s.Keys) > 0 && s.Cluster == p.cluster && s.NodeID == p.node && s.own() == p.addr.Addr()
}

// update takes over the listed nodes and the keys.
func (p *localPeer) update(s *State) error {
	p.peers.Store(newPeers(s.Peers))
	if p.version == s.Version {
		return nil
	}
	for _, k := range s.Keys {
		if err := p.keyring.AddKey(k); err != nil {
			return err
		}
	}
	if err := p.keyring.UseKey(s.Keys[0]); err != nil {
		return err
	}
	if err := p.removeOldKeys(s.Keys); err != nil {
		return err
	}
	p.version = s.Version
	return nil
}

// removeOldKeys removes all keys but these. The keyring moves the keys behind a
// removed one within an array that other goroutines read. So only the last key is ever
// removed, and others are added again.
func (p *localPeer) removeOldKeys(keep [][]byte) error {
	wanted := func(k []byte) bool {
		return slices.ContainsFunc(keep, func(o []byte) bool { return bytes.Equal(o, k) })
	}
	var back [][]byte
	for ring := p.keyring.GetKeys(); slices.ContainsFunc(ring, func(k []byte) bool { return !wanted(k) }); ring = p.keyring.GetKeys() {
		last := ring[len(ring)-1]
		if wanted(last) {
			back = append(back, last)
		}
		if err := p.keyring.RemoveKey(last); err != nil {
			return err
		}
	}
	for _, k := range slices.Backward(back) {
		if err := p.keyring.AddKey(k); err != nil {
			return err
		}
	}
	return nil
}

// alive returns the listed nodes that seem to be alive, sorted.
func (p *localPeer) alive() []string {
	var names []string
	listed := p.peers.Load().addr
	for _, n := range p.list.Members() {
		if _, ok := listed[n.Name]; ok {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}

// reconnect contacts a missing node. It does so with a probability at which all nodes
// together contact each missing one about once per interval.
func (p *localPeer) reconnect() {
	here := p.alive()
	var missing []string
	for node, addr := range p.peers.Load().addr {
		if _, ok := slices.BinarySearch(here, node); !ok && addr != p.addr.Addr() {
			missing = append(missing, node+"/"+netip.AddrPortFrom(addr, p.addr.Port()).String())
		}
	}
	if len(missing) == 0 || rand.N(max(1, len(here))) >= len(missing) || p.joining.Load() > 0 {
		return
	}
	count := 1
	if len(here) < 2 { // this node is isolated
		count = joinAtOnce
	}
	for _, i := range rand.Perm(len(missing))[:min(count, len(missing))] {
		p.joining.Add(1)
		p.running.Go(func() {
			defer p.joining.Add(-1)
			_, _ = p.list.Join(missing[i : i+1]) // most missing nodes do not answer
		})
	}
}

// close ends gossip without a farewell. The other nodes notice it as they notice a
// crash.
func (p *localPeer) close() error {
	err := p.list.Shutdown()
	p.running.Wait()
	return err
}
