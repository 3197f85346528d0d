package tasks

import (
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
	"skep/store/object"
)

// A container that has started may not be listening yet, and connections that reach it too early would fail. A task
// therefore counts as running only once it serves its ports. This file decides which ports and HTTP checks that means,
// and listen.go waits for them.

// demands are the conditions that a task must meet before it gets connections.
type demands struct {
	// ports are all ports that it publishes or has HTTP routes to. We wait for them for at most listenTimeout.
	ports []ServedPort
	// routed are those of them that the HTTP proxy uses.
	routed []ServedPort
	// needs are groups of ports. One port of each group must be served, however long that takes.
	needs [][]ServedPort
	// checks are HTTP requests that it must answer.
	checks []object.Check
	// address is the task's address in the routing mesh, if it has one.
	address netip.Addr
	// named is set if the task is on a network on which other tasks can look it up by DNS.
	named bool
}

// demandsOf returns the demands on a task. healthy is set if it has passed a health check. We trust that
// check, so the only ports that such a task needs are routed ones that its predecessor served.
func demandsOf(a *object.Assignment, healthy bool) (d demands) {
	if networkMode(a) != network.NetworkBridge {
		return d // on the host's network we cannot tell the task's sockets from others
	}
	host, mesh := splitPorts(a)
	d.address = meshAddress(a)
	d.named = len(a.Revision.Spec.Networks) > 0
	d.ports = slices.Concat(servable(host, netip.Addr{}), servable(mesh, d.address))
	if d.address.IsValid() {
		d.checks = a.Revision.Checks
		for _, number := range a.Revision.Routed {
			d.routed = append(d.routed, ServedPort{Number: number, Address: d.address})
		}
	}
	candidates := d.routed
	if !healthy {
		candidates = d.ports
		// One is enough, so that a route with a wrong port does not keep the others down.
		d.need(d.routed)
	}
	// In an update, Await has the ports that the replaced task served. The new task must serve them, too.
	await := a.Task.Await
	if await == nil {
		return d
	}
	inherited := slices.DeleteFunc(slices.Clone(candidates), func(p ServedPort) bool {
		if p.UDP {
			return !slices.Contains(await.UDP, p.Number)
		}
		return !slices.Contains(await.TCP, p.Number)
	})
	switch {
	case !await.Any:
		for _, p := range inherited {
			d.need([]ServedPort{p})
		}
	case !healthy:
		d.need(inherited)
	}
	return d
}

// need adds a group of ports, of which one must be served.
func (d *demands) need(oneOf []ServedPort) {
	if len(oneOf) > 0 {
		d.needs = append(d.needs, oneOf)
	}
}

// servable returns the TCP and UDP ports among ports, at an address. We can check only those for a listener.
func servable(ports []endpoint.Port, at netip.Addr) (out []ServedPort) {
	for _, p := range ports {
		if p.Protocol == network.TCP || p.Protocol == network.UDP {
			out = append(out, ServedPort{Number: p.Container, UDP: p.Protocol == network.UDP, Address: at})
		}
	}
	return out
}

// meshAddress returns the task's address in the routing mesh, or the zero value.
func meshAddress(a *object.Assignment) netip.Addr {
	_, overlays := endpoints(a)
	for _, o := range overlays {
		if o.Ingress && len(o.Addresses) > 0 {
			return o.Addresses[0].Addr()
		}
	}
	return netip.Addr{}
}

// serving returns what a running task with these sockets serves.
func (d *demands) serving(open Sockets) object.Serving {
	switch {
	case !slices.ContainsFunc(d.ports, func(p ServedPort) bool { return !open.Serve(p) }):
		return object.ServesAsAsked
	case slices.ContainsFunc(d.ports, open.Serve):
		return object.ServesSomePorts
	}
	return object.ServesNoPorts
}
