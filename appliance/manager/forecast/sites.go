package forecast

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"skep/admin/api"
	"skep/store"
	"skep/store/holders"
	"skep/store/httproute"
	"skep/store/object"
)

// A service that keeps running is of no use to visitors who cannot reach it. They come through the proxy of some node,
// at an address that they find in DNS. This file says how they do that after the loss.

// Sites returns the names of the services behind each site of the proxy, by the site's first host name.
func Sites(s *store.Snapshot) map[string][]string {
	sites := map[string][]string{}
	if httproute.Proxy(s) == nil {
		return sites
	}
	for svc := range s.Services.All() {
		for _, r := range httproute.Routes(s, svc) {
			if len(r.Hosts) > 0 {
				sites[r.Hosts[0]] = append(sites[r.Hosts[0]], svc.Spec.Name)
			}
		}
	}
	return sites
}

// sites describes each site. It comes after the addresses and the services, because it reads their effects.
func (l *loss) sites() {
	sites := Sites(l.State)
	for _, host := range slices.Sorted(maps.Keys(sites)) {
		e := l.entrance(host)
		e.Type = "site"
		e.Name = host
		for _, name := range distinct(sites[host]) {
			if behind := l.effect("service", name); severity(behind.Outcome) > severity(e.Outcome) {
				e.Outcome = behind.Outcome
				e.Reason = "it depends on service " + name + "; " + e.Reason
			}
		}
		l.out.Effects = append(l.out.Effects, e)
	}
}

// effect returns the effect on an object, which continues if the loss does not touch it.
func (l *loss) effect(kind, name string) api.LossEffect {
	if i := slices.IndexFunc(l.out.Effects, func(e api.LossEffect) bool { return e.Type == kind && e.Name == name }); i >= 0 {
		return l.out.Effects[i]
	}
	return api.LossEffect{Outcome: api.Continues}
}

// entrance says how visitors would reach the proxy under a host name.
func (l *loss) entrance(host string) api.LossEffect {
	var left, lost []*object.Node
	for n := range l.State.Nodes.All() {
		switch {
		case !httproute.Runs(l.State, n) || isDown(l.State, n.ID):
		case l.goesDown(n.ID):
			lost = append(lost, n)
		default:
			left = append(left, n)
		}
	}
	if len(left) == 0 {
		reason := "no other node runs the proxy"
		if len(httproute.Proxy(l.State).Constraints) > 0 {
			reason += ": allow one with 'skep http enable --constraint'"
		}
		return api.LossEffect{Outcome: api.Waits, Reason: reason}
	}
	pointsTo := func(address string) bool {
		addr, err := netip.ParseAddr(address)
		return err == nil && slices.Contains(l.DNS[host], addr)
	}
	isInDNS := func(n *object.Node) bool { return pointsTo(n.Status.Addr) }
	namesNode := slices.ContainsFunc(slices.Concat(left, lost), isInDNS)
	floating := slices.Collect(l.State.Addresses.All())
	// A name that points to no known address may lead through a router or a balancer. A floating address is then
	// its most likely target.
	if i := slices.IndexFunc(floating, func(a *object.Address) bool { return pointsTo(a.ID) }); i >= 0 || len(floating) > 0 && !namesNode {
		return l.floatingEntrance(floating[max(i, 0)])
	}
	reach := "visitors reach it on " + nodeNames(left)
	lostInDNS := slices.ContainsFunc(lost, isInDNS)
	switch {
	case lostInDNS && !slices.ContainsFunc(left, isInDNS):
		return api.LossEffect{Outcome: api.Waits, Reason: "its DNS record points to " + nodeNames(lost) + ": change that to " + nodeNames(left) + ", or to a floating IP"}
	case lostInDNS:
		return api.LossEffect{Outcome: api.Continues, Degraded: true, Reason: reach + ", but some cannot connect until you remove the DNS record of " + nodeNames(lost)}
	case len(lost) > 0 && !namesNode:
		return api.LossEffect{Outcome: api.Continues, Degraded: true, Reason: reach + ", but only if DNS or a load balancer sends them there"}
	}
	return api.LossEffect{Outcome: api.Continues, Reason: reach}
}

func (l *loss) floatingEntrance(a *object.Address) api.LossEffect {
	e := l.effect("address", a.ID)
	if e.Outcome == api.Waits {
		return api.LossEffect{Outcome: api.Waits, Reason: "visitors cannot reach " + a.ID + ": " + e.Reason}
	}
	return api.LossEffect{Outcome: e.Outcome, Reason: "visitors reach it at " + a.ID + ": " + cmp.Or(e.Reason, "it stays on "+l.name(a.Holder))}
}

// nodeNames names the first few of some nodes.
func nodeNames(nodes []*object.Node) string {
	const most = 4
	var names []string
	for _, n := range nodes {
		names = append(names, holders.Name(n))
	}
	slices.Sort(names)
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}
