package membership

import (
	"net/netip"
	"slices"

	"skep/appliance/membership/address"
	"skep/appliance/wire"
)

// A manager advertises one address, which not every node reaches: it may be private, or have changed. So a node also
// keeps the address at which it has joined, those that a user or an announcement has given it, and those that the
// manager reports. A wrong one does no harm, because the manager must show its certificate there.

// maxOthers limits the further addresses of one manager.
const maxOthers = 2 * maxAddresses

// detour is an address at which a manager answers, and which it does not advertise. addr may have a DNS name.
type detour struct {
	addr string
	ip   netip.Addr
}

// newPeers reads the result of [peers.stored].
func newPeers(stored []wire.Peer) *peers {
	p := &peers{others: map[string][]string{}, detours: map[string]detour{}}
	for _, q := range stored {
		if p.addr(q.NodeID) == "" {
			p.all = append(p.all, q)
		}
		p.learn(q.NodeID, q.Addr)
	}
	return p
}

// stored returns an entry for each address of each manager, the advertised ones first.
func (p *peers) stored() []wire.Peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := slices.Clone(p.all)
	for _, q := range p.all {
		for _, addr := range p.others[q.NodeID] {
			all = append(all, wire.Peer{NodeID: q.NodeID, Addr: addr})
		}
	}
	return all
}

// learn adds addresses of a manager. If it has too many, the oldest goes that is not in use.
func (p *peers) learn(node string, addrs ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, addr := range addrs {
		known := p.others[node]
		if addr == p.advertised(node) || slices.Contains(known, addr) {
			continue
		}
		if len(known) == maxOthers {
			i := slices.IndexFunc(known, func(a string) bool { return a != p.detours[node].addr })
			known = slices.Delete(known, i, i+1)
		}
		p.others[node] = append(known, addr)
	}
}

// pruneOthers drops the addresses of former managers, and those that are advertised now. The caller holds mu.
func (p *peers) pruneOthers() {
	for node, addrs := range p.others {
		advertised := p.advertised(node)
		p.others[node] = slices.DeleteFunc(addrs, func(a string) bool { return a == advertised })
		if advertised == "" {
			delete(p.others, node)
		}
		if !slices.Contains(p.others[node], p.detours[node].addr) {
			delete(p.detours, node)
		}
	}
}

// Addresses implements [control.AddressBook].
func (p *peers) Addresses(to wire.Peer) (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, addr := range append([]string{p.detours[to.NodeID].addr, to.Addr}, p.others[to.NodeID]...) {
		if addr != "" && !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// Answered implements [control.AddressBook].
func (p *peers) Answered(at wire.Peer, ip netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.others[at.NodeID], at.Addr) {
		p.detours[at.NodeID] = detour{at.Addr, ip}
	} else {
		delete(p.detours, at.NodeID)
	}
}

// detourIPs returns the IP addresses of the detours, by node ID.
func (p *peers) detourIPs() map[string]netip.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := map[string]netip.Addr{}
	for node, d := range p.detours {
		if d.ip.IsValid() { // a name has none until it is dialled
			all[node] = d.ip
		}
	}
	return all
}

// reached returns the managers' further addresses. A name counts with the IP address that it has led to.
func (p *peers) reached() (all []netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.all {
		for _, addr := range p.others[q.NodeID] {
			ip := ipOf(addr)
			if d := p.detours[q.NodeID]; d.addr == addr {
				ip = d.ip
			}
			if _, port, err := address.SplitPort(addr); err == nil && ip.IsValid() {
				all = append(all, netip.AddrPortFrom(ip, port))
			}
		}
	}
	return all
}

// ipOf returns the IP address in host:port. It is invalid for a name.
func ipOf(addr string) netip.Addr {
	at, _ := netip.ParseAddrPort(addr)
	return at.Addr()
}

// Detours returns, by node ID, the managers that this node reaches at an address which they do not advertise.
func (m *Membership) Detours() map[string]netip.Addr {
	if s := m.session.Load(); s != nil {
		return s.peers.detourIPs()
	}
	return nil
}
