package tasks

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"skep/net/endpoint"
	"skep/store/object"
)

// leadMesh leads the routing mesh to the sockets that are bound to the container's address on another
// network, as those of a program that listens at its host name. Under Compose a container has that one
// address, and its published ports lead there. The result has these sockets at the mesh's address, too.
func (c *Controller) leadMesh(ctx context.Context, pid int, open Sockets) (Sockets, error) {
	_, mesh := splitPorts(c.a)
	for _, p := range servable(mesh, meshAddress(c.a)) {
		i := slices.IndexFunc(open, func(s ServedPort) bool {
			return s.Number == p.Number && s.UDP == p.UDP && s.Address.Is4() && !s.Address.IsLoopback()
		})
		if c.x.LeadMesh == nil || !p.Address.IsValid() || open.Serve(p) || i < 0 || servesOnNode(c.a, open[i]) {
			continue
		}
		if socket := open[i]; !slices.Contains(c.heard.led, socket) {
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

// servesOnNode reports whether a socket serves a port in host mode, whose replies must not go into the mesh.
func servesOnNode(a *object.Assignment, s ServedPort) bool {
	host, _ := splitPorts(a)
	onOverlay := slices.ContainsFunc(a.Task.Networks, func(n object.TaskNetwork) bool {
		return slices.ContainsFunc(n.Addresses, func(p netip.Prefix) bool { return p.Addr() == s.Address })
	})
	return !onOverlay && slices.ContainsFunc(host, func(p endpoint.Port) bool { return p.Container == s.Number })
}
