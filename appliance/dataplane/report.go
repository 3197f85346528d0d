package dataplane

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"skep/appliance/wire"
	"skep/net/balance"
	"skep/net/endpoint"
	"skep/net/ingress"
	"skep/net/link"
	"skep/store/object"
)

// maxListed limits how many entries a fault names.
const maxListed = 3

// report compares the plan of a network with what was observed.
func report(in *input, n *localNetwork, f observed) object.NodeCheck {
	c := object.NodeCheck{Asker: f.source.name, Faults: slices.Concat(f.kernel.Faults, f.faults)}
	if f.readErr != nil {
		c.Faults = append(c.Faults, f.readErr.Error())
	}
	if extra := f.kernel.Superfluous; len(extra) > 0 {
		c.Faults = append(c.Faults, fmt.Sprintf("%d unexpected entries in the kernel: %s", len(extra), list(extra)))
	}
	r := reporter{in: in, localNetwork: n, observed: f, peers: map[link.MAC]bool{}}
	for _, peer := range n.overlay.Peers {
		r.peers[link.MAC(peer.MAC)] = true
	}
	by := in.endpointsByService(n.spec)
	for _, service := range slices.Sorted(maps.Keys(by)) {
		for _, e := range by[service] {
			c.Endpoints = append(c.Endpoints, r.endpoint(e))
		}
	}
	slices.SortStableFunc(c.Endpoints, func(a, b object.EndpointCheck) int { return cmp.Compare(a.Name, b.Name) })
	return c
}

func list(entries []link.Entry) string {
	var words []string
	for _, e := range entries[:min(maxListed, len(entries))] {
		words = append(words, e.String())
	}
	if len(entries) > maxListed {
		words = append(words, "…")
	}
	return strings.Join(words, ", ")
}

// reporter reports on endpoints.
type reporter struct {
	in *input
	*localNetwork
	observed
	peers map[link.MAC]bool // the endpoints on other nodes in the plan
}

func (r *reporter) endpoint(e backendRecord) object.EndpointCheck {
	c := object.EndpointCheck{
		ID: e.ID, Name: e.ID, Node: e.Node, Addresses: e.Addresses, State: string(e.State),
		Frames: object.CheckYes, Names: object.CheckNone, Balancer: object.CheckNone,
	}
	if len(e.Names) > 0 {
		c.Name = e.Names[0]
	}
	var why []string
	for _, part := range []struct {
		mark *object.CheckMark
		of   func(backendRecord) (object.CheckMark, string)
	}{{&c.Frames, r.frames}, {&c.Names, r.names}, {&c.Balancer, r.balancer}} {
		mark, reason := part.of(e)
		*part.mark = mark
		if mark == object.CheckNo {
			why = append(why, reason)
		}
	}
	if len(why) > 0 {
		c.Result, c.Reason = object.CheckUnprogrammed, strings.Join(why, "; ")
		return c
	}
	c.Result, c.Echo, c.Reason = r.echo(e)
	return c
}

// frames reports whether the kernel sends frames to the endpoint.
func (r *reporter) frames(e backendRecord) (object.CheckMark, string) {
	if len(e.Addresses) == 0 {
		return object.CheckNo, "it has no address"
	}
	here := e.Node == r.in.self.node
	mac := link.MAC(endpoint.OverlayMAC(e.Addresses))
	lost := r.missing(mac, e.Addresses)
	switch {
	case r.readErr != nil:
		return object.CheckNo, "the kernel's network state cannot be read"
	case len(lost) > 0:
		return object.CheckNo, "missing: " + list(lost)
	case here && r.attached[e.ID], r.peers[mac] && !here:
		return object.CheckYes, ""
	case here && e.State == wire.EndpointActive:
		return object.CheckNo, "its container is not connected"
	case here:
		return object.CheckNone, ""
	case !r.in.view.Hosts[e.Node].Address.IsValid():
		return object.CheckNo, "the address of its node is not known"
	}
	return object.CheckNo, "another endpoint has its address"
}

// missing returns the endpoint's forwarding and neighbour entries that the kernel
// lacks.
func (r *reporter) missing(mac link.MAC, addrs []netip.Addr) (lost []link.Entry) {
	for _, e := range r.kernel.Missing {
		if e.Table == link.Neighbours && slices.Contains(addrs, e.Address) || e.Table == link.VxlanFDB && e.MAC == mac {
			lost = append(lost, e)
		}
	}
	return lost
}

// names reports whether the name of the endpoint's service, or that of a standalone
// container, resolves to it.
func (r *reporter) names(e backendRecord) (object.CheckMark, string) {
	name := lookupName(r.spec, e)
	if e.backend != active || name == "" || !r.source.hasDNS {
		return object.CheckNone, ""
	}
	if err := r.lookupErrs[name]; err != nil {
		return object.CheckNo, err.Error()
	}
	for _, a := range e.Addresses {
		if !slices.Contains(r.lookups[name], a) {
			return object.CheckNo, fmt.Sprintf("%[2]s does not resolve to %[1]s", a, name)
		}
	}
	return object.CheckYes, ""
}

// balancer reports whether every balancer of this node leads connections to the
// endpoint.
func (r *reporter) balancer(e backendRecord) (object.CheckMark, string) {
	if e.backend != active || r.balancers == 0 || !r.serves(e.Addresses) {
		return object.CheckNone, ""
	}
	if !r.balanced {
		return object.CheckNo, "a load balancer is misconfigured"
	}
	return object.CheckYes, ""
}

func (r *reporter) serves(addrs []netip.Addr) bool {
	in := func(a netip.Addr) bool { return slices.Contains(addrs, a) }
	return slices.ContainsFunc(r.services, func(s balance.Service) bool {
		return slices.ContainsFunc(s.Backends, func(b balance.Backend) bool { return in(b.Address) })
	}) || slices.ContainsFunc(r.published, func(p ingress.Published) bool {
		return slices.ContainsFunc(p.Backends, func(b ingress.Backend) bool { return in(b.Address) })
	})
}

// echo reports whether the endpoint answered a ping.
func (r *reporter) echo(e backendRecord) (object.CheckResult, time.Duration, string) {
	h := r.in.view.Hosts[e.Node]
	switch {
	case e.State != wire.EndpointActive:
		return object.CheckUnasked, 0, "it is not active: " + string(e.State)
	case h.Down:
		return object.CheckUnasked, 0, "its node is down"
	case e.backend != active:
		return object.CheckUnasked, 0, "its node seems to be dead"
	case r.source.path == "":
		return object.CheckUnasked, 0, "this node has no container to ping from"
	}
	slowest, pinged := time.Duration(0), false
	for _, a := range e.Addresses {
		if _, ok := sameFamily(a, r.source.sources); !ok {
			continue
		}
		took, ok := r.echoes[a]
		if !ok {
			return object.CheckSilent, 0, fmt.Sprintf("%s does not respond to pings from %s", a, r.source.name)
		}
		slowest, pinged = max(slowest, took), true
	}
	if !pinged {
		return object.CheckUnasked, 0, "no source address of the same IP version to ping from"
	}
	return object.CheckOK, slowest, ""
}
