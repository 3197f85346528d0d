package tasks

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
)

// A server such as gunicorn opens its port before it has loaded the application, and the kernel then completes
// connections that no program will take. Only a route says that a port speaks HTTP. On any other port the node
// therefore connects once, sends nothing, and waits until the program has accepted that connection.

// lacksAccept names a port of the old task on which the new one listens, but has accepted no connection, or returns "".
func (h *hearing) lacksAccept(ctx context.Context, box ServingContainer, d *demands, open Sockets) string {
	if h.clientPorts == nil {
		h.clientPorts = map[uint16]uint16{}
	}
	for _, p := range slices.Concat(d.ports, d.exposed) {
		isRouted := slices.ContainsFunc(d.routed, func(r ServedPort) bool { return r.Number == p.Number })
		wasServed := !p.UDP && slices.Contains(d.before, p.Number)
		if isRouted || !wasServed || !open.Serve(p) {
			continue
		}
		if _, hasConnected := h.clientPorts[p.Number]; !hasConnected {
			h.clientPorts[p.Number] = box.connectAndClose(ctx, p)
		}
		if isQueued(box.PID, p.Number, h.clientPorts[p.Number]) {
			return fmt.Sprintf("listens on port %s, but does not accept connections yet", p)
		}
	}
	return ""
}

// connectAndClose returns the client's port of a connection to p. If that fails it returns 0, which is never queued: the
// container may listen at another address, and the open port is then enough.
func (box ServingContainer) connectAndClose(ctx context.Context, p ServedPort) uint16 {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	conn, err := box.dial(ctx, netip.AddrPortFrom(cmp.Or(p.Address, loopback), p.Number))
	if err != nil {
		return 0
	}
	defer conn.Close()
	client, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	return client.Port()
}

// accepting returns the sockets without the TCP ports on which connections wait for the program. A server that migrates
// its database while it loads has only such ports.
func (all Sockets) accepting(pid int) Sockets {
	tcp, _, _ := socketTables(pid)
	all = slices.Clone(all)
	for _, s := range tcp {
		if s.St == tcpListen && s.RxQueue > 0 { // for a listener, that is the number of waiting connections
			all = slices.DeleteFunc(all, func(p ServedPort) bool { return !p.UDP && uint64(p.Number) == s.LocalPort })
		}
	}
	return all
}
