package wireguard

import (
	"net/netip"
	"slices"
	"time"

	"skep/store/tunnel"
)

// A node reaches each peer either directly or through a manager that relays. It pings all peers every few seconds
// (probe.go), and this file turns the answers into decisions: whether a peer is direct, when to try its next endpoint,
// and which manager relays. It does no I/O. A peer's probe address is never relayed, so an answer from there proves the
// direct path.

const (
	// lostAfter is how many probes in a row a peer must miss before its direct path counts as lost.
	lostAfter = 3
	// narrowAfter is how many full-size probes a path must miss, while small ones are answered, before it
	// counts as narrow, and this node sends smaller packets.
	narrowAfter = 2
)

// path is what is known of the way to one peer.
type path struct {
	// key is the peer's public key for which the counts hold.
	key string
	// direct is set while the peer answers at its probe address. settled is set once it has ever done so with this key.
	direct, settled bool
	// misses counts the probes in a row without an answer, and largeMisses those of full size.
	misses, largeMisses int
	// attempts counts the endpoints that were tried. retry is set when the next one is due.
	attempts int
	retry    bool
	// isLowerEnd is set if this node has a lower slot than the peer. See [path.isRetryDue].
	isLowerEnd bool
	// endpoint and handshake are as the device last had them.
	endpoint  netip.AddrPort
	handshake time.Time
	// silentSince is when the peer ceased to answer by any path. It is zero while it answers.
	silentSince time.Time
	// relayed counts the probes that only a relay has carried, since the last direct one.
	relayed int
}

// answers are those of one peer to a round of probes.
type answers struct {
	// direct and large are set if a small and a full-size ping to the peer's probe address were answered.
	// That address is never relayed. reached is set if its ordinary address answered, possibly through a relay.
	direct, large, reached bool
	// askedLarge is set if the round had probes of full size.
	askedLarge bool
}

// after returns the path after a round of probes.
func (p path) after(a answers, now time.Time) path {
	if a.reached {
		p.silentSince = time.Time{}
	} else if p.silentSince.IsZero() {
		p.silentSince = now
	}
	if !a.direct {
		if a.reached {
			p.relayed++
		}
		p.misses++
		p.largeMisses = 0
		p.direct = p.direct && p.misses < lostAfter
		p.retry = p.isRetryDue()
		return p
	}
	p.direct = true
	p.settled = true
	p.retry = false
	p.misses = 0
	p.relayed = 0
	p.attempts = 0
	if a.large {
		p.largeMisses = 0
	} else if a.askedLarge {
		p.largeMisses++
	}
	return p
}

// isRetryDue reports whether to start a new handshake after the latest miss.
//
// Two handshakes that cross on the way both fail, because each end gives up its own to answer the other. The leader
// tells all nodes of a change at once, so two ends with the same rhythm would cross again and again. One end therefore
// retries after every second miss, and the other after every third.
func (p path) isRetryDue() bool {
	isLost := p.misses >= lostAfter
	switch {
	case p.settled && !isLost:
		return false // a retry would end a session that may still work
	case p.isLowerEnd:
		return p.misses%2 == 0
	case !isLost:
		// A new peer may have received our first handshake before it knew this node's key. WireGuard would
		// repeat it only after five seconds.
		return true
	}
	return p.misses%3 == 0
}

// seen returns the path updated with e, the device's present entry for the peer.
func (p path) seen(e entry) path {
	if !e.handshake.IsZero() && !e.handshake.Equal(p.handshake) {
		p.retry = false // the other end has just got through, and a retry would end that session
		p.handshake = e.handshake
	}
	if !e.handshake.IsZero() {
		p.endpoint = e.endpoint
	}
	return p
}

// nextEndpoint returns the endpoint to try, and is invalid if the peer has none. The one that has worked
// last comes first: only that leads through a NAT.
func (p path) nextEndpoint(peer Peer, port uint16) netip.AddrPort {
	var all []netip.AddrPort
	if p.endpoint.IsValid() {
		all = append(all, p.endpoint)
	}
	for _, a := range peer.Endpoints {
		if e := netip.AddrPortFrom(a, port); e.IsValid() && !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	if len(all) == 0 {
		return netip.AddrPort{}
	}
	return all[p.attempts%len(all)]
}

// paths are by the IDs of the peers.
type paths map[string]path

// relay returns the peer that relays for all peers without a direct path, or nil. It is the first one that may relay and
// is reached directly. peers are in the same order on all nodes, so nodes that reach the same managers choose the same
// relay.
func (ps paths) relay(peers []Peer) (chosen *Peer) {
	for i, peer := range peers {
		// A manager whose process is not running may not know all nodes, so it is the last choice.
		isBetter := chosen == nil || chosen.Away && !peer.Away
		if peer.Relays && ps[peer.Node].direct && isBetter {
			chosen = &peers[i]
		}
	}
	return chosen
}

// isNarrow reports whether a direct path drops packets of full size.
func (ps paths) isNarrow() bool {
	for _, p := range ps {
		if p.largeMisses >= narrowAfter {
			return true
		}
	}
	return false
}

// allowed returns a peer's allowed IPs in WireGuard, sorted. The relay gets the whole subnet. The longest prefix wins,
// so that covers exactly the nodes that have no entry for their own address, because they are not reached directly.
func (ps paths) allowed(peer Peer, relay *Peer) (all []netip.Prefix) {
	if relay != nil && relay.Node == peer.Node {
		all = append(all, tunnel.Subnet())
	}
	if ps[peer.Node].direct || relay == nil {
		all = append(all, netip.PrefixFrom(tunnel.Address(peer.Slot), 32))
	}
	return append(all, netip.PrefixFrom(tunnel.ProbeAddress(peer.Slot), 32))
}
