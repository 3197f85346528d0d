package control

import (
	"context"
	"net"
	"net/netip"
)

// dialFromRoute connects from the address that the kernel's routes choose once the connection stands.
//
// A dial that begins before a private card has its address starts from the public one, and succeeds when the card is
// up. The managers know a worker by the source of its connection, and would send leases and gossip to a closed port.
func dialFromRoute(ctx context.Context, network, addr string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, network, addr)
	if err != nil || !hasFormerSource(ctx, conn) {
		return conn, err
	}
	_ = conn.Close()
	return d.DialContext(ctx, network, addr) // only once: routes may differ by port or protocol for good
}

// hasFormerSource reports whether a new connection to the same peer would come from another address.
func hasFormerSource(ctx context.Context, conn net.Conn) bool {
	probe, err := new(net.Dialer).DialContext(ctx, "udp", conn.RemoteAddr().String()) // which sends nothing
	if err != nil {
		return false
	}
	defer probe.Close()
	return sourceOf(probe) != sourceOf(conn)
}

func sourceOf(conn net.Conn) netip.Addr {
	local, _ := netip.ParseAddrPort(conn.LocalAddr().String()) // TCP and UDP have no other form
	return local.Addr().Unmap()
}
