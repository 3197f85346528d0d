package tasks

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
	"skep/store/httpspec"
	"skep/store/labelspec"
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
	// exposed are ports that only the image or "expose" declares, and that the old task has listened on.
	exposed []ServedPort
	// inImage are the ports that the image exposes.
	inImage network.PortSet
	// before are the TCP ports of [object.Await].
	before []uint16
	// checks are HTTP requests that it must answer.
	checks []object.Check
	// probes are requests for the routes that have no check. Any response will do.
	probes []object.Check
	// laterProbes take their place if it has a health check. They are sent only once it runs.
	laterProbes []object.Check
	// address is the task's address in the routing mesh, if it has one.
	address netip.Addr
	// healthy is set if the task has a health check.
	healthy bool
	// exposesAny is set if its image or "expose" declares a port.
	exposesAny bool
	// writesMount is set if it can write to a volume or a bind mount.
	writesMount bool
	// named is set if the task is on a network on which other tasks can look it up by DNS.
	named bool
}

// demandsOf returns the demands on a task. healthy is set if it has passed a health check. We trust that
// check, so the only ports that such a task needs are routed ones that its predecessor served. inImage are the ports
// that its image exposes.
func demandsOf(a *object.Assignment, healthy bool, inImage network.PortSet) (d demands) {
	if networkMode(a) != network.NetworkBridge {
		return d // on the host's network we cannot tell the task's sockets from others
	}
	host, mesh := splitPorts(a)
	d.healthy = healthy
	d.exposesAny = len(inImage) > 0 || a.Revision.Service.Labels[labelspec.Expose] != ""
	d.writesMount = slices.ContainsFunc(a.Revision.Spec.ContainerSpec.Mounts, func(m mount.Mount) bool {
		return !m.ReadOnly && object.CanHoldData(m)
	})
	d.address = meshAddress(a)
	d.named = len(a.Revision.Spec.Networks) > 0
	d.ports = slices.Concat(servable(host, netip.Addr{}), servable(mesh, d.address))
	if d.address.IsValid() {
		d.checks = a.Revision.Checks
		for _, number := range a.Revision.Routed {
			d.routed = append(d.routed, ServedPort{Number: number, Address: d.address})
		}
	}
	routes, _ := httpspec.Parse(a.Revision.Service.Labels) // wrong labels give no routes
	if labelspec.IsTrial(a.Revision.Service) {
		// Nothing leads to it, so it is asked from inside.
		routes, _ = httpspec.Parse(labelspec.TrialRoutes(a.Revision.Service))
		d.address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		for _, r := range routes {
			if r.Port != 0 { // a redirect has none
				d.routed = append(d.routed, ServedPort{Number: r.Port, Address: d.address})
			}
		}
		d.ports = d.routed
	}
	candidates := d.routed
	if healthy {
		d.laterProbes = d.probesOf(routes)
	} else {
		candidates = d.ports
		// One is enough, so that a route with a wrong port does not keep the others down.
		d.need(d.routed)
		d.probes = d.probesOf(routes)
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
	if !healthy {
		d.before = await.TCP
		d.inImage = inImage
		d.exposed = exposedOf(a, inImage, d.ports)
	}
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

// exposedOf returns the ports of the task's [object.Await] that it declares, but neither publishes nor has a route to.
func exposedOf(a *object.Assignment, inImage network.PortSet, published []ServedPort) (exposed []ServedPort) {
	for _, number := range a.Task.Await.TCP {
		port, _ := network.PortFrom(number, network.TCP)
		_, isInImage := inImage[port]
		isDeclared := isInImage || labelspec.Exposes(a.Revision.Service.Labels, number)
		isPublished := slices.ContainsFunc(published, func(p ServedPort) bool { return p.Number == number && !p.UDP })
		if isDeclared && !isPublished {
			exposed = append(exposed, ServedPort{Number: number})
		}
	}
	return exposed
}

// probesOf returns one request for each route whose port has no check, as a visitor would send it.
func (d *demands) probesOf(routes []httpspec.Route) (probes []object.Check) {
	for _, r := range routes {
		isRouted := slices.ContainsFunc(d.routed, func(p ServedPort) bool { return p.Number == r.Port })
		isChecked := slices.ContainsFunc(d.checks, func(c object.Check) bool { return c.Port == r.Port })
		if !isRouted || isChecked || r.Unjudged {
			continue
		}
		probe := object.Check{Port: r.Port, Host: strings.Replace(r.Hosts[0], "*", "check", 1), Path: r.Path, Protocol: r.Protocol()}
		if r.Strip {
			probe.Path = "/"
		}
		probe.Path = cmp.Or(r.Check, probe.Path) // only a trial gets here with a check
		if !slices.Contains(probes, probe) {
			probes = append(probes, probe)
		}
	}
	return probes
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

// lacksExposed returns an exposed port that the task has yet to open, as the end of a sentence, or "".
//
// A version may move to another port while its image goes on exposing the old one. So once the task has had its time
// for all ports (isLate), a port that the old task did not have stands in for those that are missing.
func (d *demands) lacksExposed(open Sockets, isLate bool) string {
	missing := slices.IndexFunc(d.exposed, func(p ServedPort) bool { return !open.Serve(p) })
	hasNewPort := slices.ContainsFunc(open.Listening(), func(number uint16) bool {
		port, _ := network.PortFrom(number, network.TCP)
		_, isInImage := d.inImage[port]
		isChosen := number < firstEphemeralPort || isInImage // the kernel picks random ports from there on
		return isChosen && !slices.Contains(d.before, number)
	})
	if missing < 0 || isLate && hasNewPort {
		return ""
	}
	return open.Instead(d.exposed[missing])
}

// mustRespond reports whether the old task has responded on a route, so that the new one has to.
func (d *demands) mustRespond() bool {
	return slices.ContainsFunc(d.probes, func(c object.Check) bool { return slices.Contains(d.before, c.Port) })
}

// lacksResponse says that the task has yet to respond, as the end of a sentence, or returns "".
func (d *demands) lacksResponse(response object.Response) string {
	switch {
	case !d.mustRespond():
	case response == object.RespondsNot:
		return "has been sent HTTP requests, and has answered none"
	case response == object.RespondsUnavailable: // it asks not to get visitors yet
		return "responds on its route with status 503"
	}
	return ""
}

// mayMigrate reports whether a task that does not serve may be running a migration. A program that listens at the wrong
// address or port is past that, and one without a connection or a writable mount has no data to change.
func (d *demands) mayMigrate(open Sockets, hasConnected bool) bool {
	isWanted := func(socket ServedPort) bool {
		return slices.ContainsFunc(slices.Concat(d.ports, d.exposed), func(p ServedPort) bool { return p.Number == socket.Number })
	}
	listens := len(open.Listening()) > 0 || slices.ContainsFunc(open, isWanted)
	return !listens && (hasConnected || d.writesMount)
}
