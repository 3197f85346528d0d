package wireguard

import (
	"net/netip"
	"slices"
	"time"

	"skep/store/tunnel"
)

// This file compares the wanted [State] with the settings that the WireGuard device has, and computes the change between
// them. It does no I/O. A path is this node's knowledge of how one peer is reached (paths.go).

// entry is a peer as the device has it.
type entry struct {
	key       string
	endpoint  netip.AddrPort
	allowed   []netip.Prefix // in order
	handshake time.Time
}

func (e entry) allows(a netip.Addr) bool { return slices.Contains(e.allowed, netip.PrefixFrom(a, 32)) }

// settings are those of the device.
type settings struct {
	private [32]byte
	port    uint16
	entries []entry
}

// change makes the device follow a plan. Its parts are applied in the order of the fields.
type change struct {
	// private and port are zero if they stay.
	private [32]byte
	port    uint16
	remove  []string
	// set are entries to add or to change. If one has no endpoint, the device keeps the present one.
	set []entry
}

func (c change) empty() bool {
	return c.private == [32]byte{} && c.port == 0 && len(c.remove)+len(c.set) == 0
}

// observe returns the paths to the peers of s: the last ones, updated with the device's handshakes and endpoints.
func observe(last paths, s State, have settings) paths {
	// A peer's key can change, so we find its entry by its probe address, which follows from its slot.
	bySlot := map[netip.Prefix]entry{}
	for _, e := range have.entries {
		for _, prefix := range e.allowed {
			bySlot[prefix] = e
		}
	}
	next := paths{}
	for _, peer := range s.Peers {
		e := bySlot[netip.PrefixFrom(tunnel.ProbeAddress(peer.Slot), 32)]
		p, known := last[peer.Node]
		if !known { // continue from the state in which an earlier process has left the device
			p = path{key: e.key, direct: e.allows(tunnel.Address(peer.Slot)) && !e.handshake.IsZero()}
			p.settled = p.direct
		}
		p = p.seen(e)
		if p.key != peer.Key { // a new key needs a new handshake, so the counters start again
			p = path{key: peer.Key, direct: p.direct, endpoint: p.endpoint, silentSince: p.silentSince}
		}
		p.isLowerEnd = s.Slot < peer.Slot
		if peer.Down { // silence is expected, and is counted only from its return
			p.silentSince = time.Time{}
		}
		next[peer.Node] = p
	}
	return next
}

// chooseKey returns the private key that the device should use. A new certificate gives the node a new key, newest, but
// the peers know only the public key that the managers have announced. So the device keeps the key inUse until the
// managers announce the new one. They tell this node and its peers at the same time, so all change together.
func chooseKey(announced string, newest, inUse [32]byte) [32]byte {
	if inUse != newest && inUse != [32]byte{} && tunnel.PublicKey(inUse) == announced {
		return inUse
	}
	return newest
}

// plan returns the change that the device needs. It also updates ps for each peer whose next endpoint it tries.
func plan(ps paths, s State, private [32]byte, have settings) (c change) {
	if have.private != private {
		c.private = private
	}
	if have.port != s.Port {
		c.port = s.Port
	}
	// Every entry is removed, unless the loop below keeps it.
	unwanted := map[string]entry{}
	for _, e := range have.entries {
		unwanted[e.key] = e
	}
	relay := ps.relay(s.Peers)
	for _, peer := range s.Peers {
		if peer.Key == "" {
			continue
		}
		p := ps[peer.Node]
		want := entry{key: peer.Key, allowed: ps.allowed(peer, relay)}
		if e, there := unwanted[peer.Key]; there && !p.retry {
			delete(unwanted, peer.Key)
			if !slices.Equal(e.allowed, want.allowed) {
				c.set = append(c.set, want)
			}
			continue
		}
		// The peer is new, or is due for a retry. In a retry its entry stays in unwanted, so it is removed and added
		// again, which starts a handshake at once.
		want.endpoint = p.nextEndpoint(peer, s.Port)
		c.set = append(c.set, want)
		p.attempts++
		p.retry = false
		ps[peer.Node] = p
	}
	for key := range unwanted {
		c.remove = append(c.remove, key)
	}
	slices.Sort(c.remove)
	return c
}
