package tasks

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"skep/net/endpoint"
	"skep/store/object"
)

// The routing mesh delivers a published port to a task's address on the ingress network. Some programs do not listen on
// 0.0.0.0, but only on the address of their host name, which is on another network. That works under Compose, where a
// container has one address, but here the port would refuse all connections. This file detects such sockets, and
// redirects the port to them (net/ingress/listener.go).

// leadMesh redirects each port of the mesh that the container serves only at another of its addresses. open are the
// container's sockets. The result also has the redirected ports at the mesh's address, so that they count as served.
func (c *Controller) leadMesh(ctx context.Context, pid int, open Sockets) (Sockets, error) {
	_, mesh := splitPorts(c.a)
	for _, p := range servable(mesh, meshAddress(c.a)) {
		i := slices.IndexFunc(open, func(s ServedPort) bool {
			return s.Number == p.Number && s.UDP == p.UDP && s.Address.Is4() && !s.Address.IsLoopback()
		})
		canRedirect := c.x.LeadMesh != nil && p.Address.IsValid()
		boundElsewhere := i >= 0 && !open.Serve(p)
		if !canRedirect || !boundElsewhere || servesOnNode(c.a, open[i]) {
			continue
		}
		if socket := open[i]; !slices.Contains(c.heard.led, socket) { // not redirected by an earlier call
			err := c.x.LeadMesh(ctx, fmt.Sprintf("/proc/%d/ns/net", pid), p.UDP, netip.AddrPortFrom(socket.Address, p.Number))
			if err != nil {
				return open, err
			}
			c.heard.led = append(c.heard.led, socket)
		}
		open = append(open, p)
	}
	return open, nil
}

// servesOnNode reports whether a socket serves a port that is published in host mode. Such a socket is not redirected,
// because all of its replies would then be routed into the mesh.
func servesOnNode(a *object.Assignment, s ServedPort) bool {
	host, _ := splitPorts(a)
	onOverlay := slices.ContainsFunc(a.Task.Networks, func(n object.TaskNetwork) bool {
		return slices.ContainsFunc(n.Addresses, func(p netip.Prefix) bool { return p.Addr() == s.Address })
	})
	return !onOverlay && slices.ContainsFunc(host, func(p endpoint.Port) bool { return p.Container == s.Number })
}
