package containers

import (
	"net"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
)

// isPublished reports whether a TCP address leads to a running container of this node.
func (e *Engine) isPublished(address netip.AddrPort) bool {
	ip := address.Addr().Unmap()
	isAddress := func(p endpoint.Port) bool {
		if p.Protocol != network.TCP || p.Host != address.Port() {
			return false
		}
		// An empty HostIP does not parse, and means all of the node's addresses.
		only, err := netip.ParseAddr(p.HostIP)
		if err != nil || only.IsUnspecified() {
			return isOwnAddress(ip)
		}
		// The name localhost has two addresses, and a failed dial reports only the first.
		return only == ip || only.IsLoopback() && ip.IsLoopback()
	}
	return slices.ContainsFunc(e.index.all(), func(c *instance) bool {
		at, _ := e.cfg.Networks.Attachment(c.id)
		return slices.ContainsFunc(at.Published(), isAddress)
	})
}

func isOwnAddress(ip netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // without them, only loopback counts
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}
