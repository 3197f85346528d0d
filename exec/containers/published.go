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

// isOwnAddress reports whether the node has an address, in which case a socket can be bound to it.
func isOwnAddress(ip netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || ip.IsLoopback()
}
