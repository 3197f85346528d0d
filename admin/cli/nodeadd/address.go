package nodeadd

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/tunnel"
)

// deviceAddress is an address of a network interface.
type deviceAddress struct {
	device  string
	address netip.Addr
}

// addressIn returns the IP address in IP or IP:PORT. It is invalid for other text.
func addressIn(text string) netip.Addr {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().Unmap()
	}
	address, _ := netip.ParseAddr(text)
	return address.Unmap()
}

// addressOf returns the address that a node advertises.
func addressOf(n swarm.Node) netip.Addr {
	if n.ManagerStatus != nil {
		return addressIn(n.ManagerStatus.Addr)
	}
	return addressIn(n.Status.Addr)
}

// resolve returns an address of a host that other machines could use too, or an invalid one. It prefers IPv4, which more
// machines have.
func resolve(ctx context.Context, host string) (best netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	all, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // connecting reports an unknown name
	for _, address := range all {
		if address.IsGlobalUnicast() && !best.Is4() {
			best = address.Unmap()
		}
	}
	return best
}

// givenAddress returns the address at which the user reaches a server. outer is that of its name, and local is the
// server's own end of the ssh connection. They differ behind NAT, and if the name has several addresses.
func givenAddress(outer, local netip.Addr) netip.Addr {
	switch {
	case tunnel.IsPublic(local) && local.Is4():
		return local
	case outer.IsGlobalUnicast():
		return outer
	case local.IsGlobalUnicast():
		return local
	}
	return netip.Addr{}
}

func (f facts) has(address netip.Addr) bool {
	isOwn := slices.ContainsFunc(f.addresses, func(a deviceAddress) bool { return a.address == address })
	return address.IsValid() && (isOwn || address == f.given)
}

// advertised returns the address to request for a node. manager is the address of one, and invalid for a new swarm.
//
// An empty result lets the node choose: its only address, or the one that has the route to the manager. That is preferable,
// because such a node follows when DHCP changes its address.
func advertised(f facts, role swarm.NodeRole, manager netip.Addr, flag string) string {
	if flag != "" || f.file.Swarm.Advertise != "" {
		return flag
	}
	// Behind a provider's NAT, a node knows only its private address. A worker gets by with that, but a manager must be
	// reachable for nodes on the internet.
	isSwarmPublic := !manager.IsValid() || tunnel.IsPublic(manager) && manager.Is4() == f.given.Is4()
	if role == swarm.NodeRoleManager && isSwarmPublic && tunnel.IsPublic(f.given) {
		return f.given.String()
	}
	return ""
}
