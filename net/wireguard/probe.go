package wireguard

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"skep/net/echo"
	"skep/store/pace"
	"skep/store/tunnel"
)

// WireGuard does not report whether a peer is reachable, so the node pings each peer through the tunnel. A ping to the
// peer's probe address is never relayed, and tests the direct path. One to its ordinary address tests the path in use.
// An occasional full-size ping finds paths that drop large packets. paths.go acts on the answers.

const (
	// probeInterval is the time from one round of probes to the next, and probeTimeout how long they may take.
	probeInterval = 2 * time.Second
	probeTimeout  = 1500 * time.Millisecond
	// Every largeEvery-th round also sends packets of full size.
	largeEvery = 5
	// narrowMTU takes the place of [tunnel.MTU] while a path drops full packets. It makes packets of at most
	// 1280 bytes between machines.
	narrowMTU = 1200
)

// keepProbing pings the peers until ctx ends. Each round wakes Run, which thus also repairs the device.
func (t *Tunnel) keepProbing(ctx context.Context) {
	for round := 0; ; round++ {
		select {
		case <-ctx.Done():
			return
		case <-t.configured:
		}
		s := t.state()
		if len(s.Peers) == 0 {
			continue
		}
		next := time.Now().Add(probeInterval)
		t.probe(ctx, s, round%largeEvery == 0)
		pace.Signal(t.changed)
		_ = pace.Pause(ctx, time.Until(next)) // the loop ends with ctx
	}
}

// probe pings all peers once, and updates their paths.
func (t *Tunnel) probe(ctx context.Context, s State, isLargeRound bool) {
	t.mu.Lock()
	for _, p := range t.paths {
		// Repeat a missed full-size probe in the next round, to decide soon whether the path is narrow.
		undecided := p.largeMisses > 0 && p.largeMisses < narrowAfter
		isLargeRound = isLargeRound || undecided
	}
	t.mu.Unlock()
	var direct, large, reached map[int]time.Duration
	var pings sync.WaitGroup
	pings.Go(func() { direct = t.ping(ctx, s, tunnel.ProbeAddress, 0) })
	pings.Go(func() { reached = t.ping(ctx, s, tunnel.Address, 0) })
	if isLargeRound {
		large = t.ping(ctx, s, tunnel.ProbeAddress, tunnel.MTU)
	}
	pings.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, peer := range s.Peers {
		if p, known := t.paths[peer.Node]; known && p.key == peer.Key {
			a := answers{direct: direct[peer.Slot] > 0, large: large[peer.Slot] > 0, reached: reached[peer.Slot] > 0, askedLarge: isLargeRound}
			t.paths[peer.Node] = p.after(a, time.Now())
		}
	}
}

// ping returns the round-trip times of the peers that answer, by their slots. A size of 0 is a small packet.
func (t *Tunnel) ping(ctx context.Context, s State, address func(slot int) netip.Addr, size int) map[int]time.Duration {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var targets []netip.Addr
	for _, peer := range s.Peers {
		targets = append(targets, address(peer.Slot))
	}
	took, _ := echo.PingWithSize(ctx, string(t.cfg.Namespace), address(s.Slot), targets, size) // a ping that cannot be sent counts as unanswered
	bySlot := map[int]time.Duration{}
	for _, peer := range s.Peers {
		bySlot[peer.Slot] = took[address(peer.Slot)]
	}
	return bySlot
}

// Path describes the way to a peer.
type Path struct {
	Node string
	// Relay is the node in between, if there is one. Otherwise Endpoint is where packets go.
	Relay    string
	Endpoint netip.AddrPort
	// Handshake is the last one with the peer, or with the relay. It is zero if there was none.
	Handshake time.Time
	// Narrow is set if the first hop drops packets of full size, so that this node splits them.
	Narrow bool
	// Silent is how long the peer has not answered.
	Silent time.Duration
	// Relayed is about how long it has answered only through a relay.
	Relayed time.Duration
	// Echo and LargeEcho are the round-trip times of a small packet and of one of full size, and 0 if there was
	// no answer. Only [Tunnel.Check] sets them.
	Echo, LargeEcho time.Duration
}

// Paths returns the paths to all peers, as the last probes have found them.
func (t *Tunnel) Paths() []Path { return t.pathsTo(t.state()) }

func (t *Tunnel) pathsTo(s State) (all []Path) {
	t.mu.Lock()
	defer t.mu.Unlock()
	relay := t.paths.relay(s.Peers)
	for _, peer := range s.Peers {
		own := t.paths[peer.Node]
		shown := Path{Node: peer.Node, Endpoint: own.endpoint}
		hop := own // the path to the first hop
		if !own.direct && relay != nil {
			shown = Path{Node: peer.Node, Relay: relay.Node, Relayed: time.Duration(own.relayed) * probeInterval}
			hop = t.paths[relay.Node]
		}
		shown.Handshake = hop.handshake
		shown.Narrow = hop.largeMisses >= narrowAfter
		if !own.silentSince.IsZero() {
			shown.Silent = time.Since(own.silentSince)
		}
		all = append(all, shown)
	}
	return all
}

// Check pings all peers now, and returns the paths with the results.
func (t *Tunnel) Check(ctx context.Context) []Path {
	s := t.state()
	var small map[int]time.Duration
	var pings sync.WaitGroup
	pings.Go(func() { small = t.ping(ctx, s, tunnel.Address, 0) })
	large := t.ping(ctx, s, tunnel.Address, tunnel.MTU)
	pings.Wait()
	all := t.pathsTo(s)
	for i, peer := range s.Peers {
		all[i].Echo, all[i].LargeEcho = small[peer.Slot], large[peer.Slot]
	}
	return all
}
