package tasks

import (
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
	"skep/store/object"
)

// demands is what a task has to serve before it gets connections.
type demands struct {
	// ports are all that it publishes or has routes to. It is given listenTimeout for them.
	ports []ServedPort
	// routed are those of them that the HTTP proxy uses.
	routed []ServedPort
	// needs are waited for without a limit: of each group, one port has to be served.
	needs  [][]ServedPort
	checks []object.Check
	// address is the task's in the routing mesh, if it has one.
	address netip.Addr
	// named is set if the task is on a network with names.
	named bool
}

// demandsOf returns the demands on a task. healthy is set if it has passed a health check. We trust that
// check, so the only ports that such a task needs are routed ones that its predecessor served.
func demandsOf(a *object.Assignment, healthy bool) (d demands) {
	if networkMode(a) != network.NetworkBridge {
		return d // on the host's network other processes listen, too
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

func (d *demands) need(oneOf []ServedPort) {
	if len(oneOf) > 0 {
		d.needs = append(d.needs, oneOf)
	}
}

// servable returns the ports of which the kernel lists the listeners.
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
