package endpoints

import (
	"net/netip"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// ipv6OnlyRelay ends the ID of a relay that only the nodes without IPv4 get.
const ipv6OnlyRelay = "/ipv6-only-relay"

// edgeFacts returns the facts that an object gives. Their IDs are of this object alone.
func edgeFacts(snap *store.Snapshot, k store.Key) []wire.EdgeFact {
	id := string(k.Kind) + "/" + k.ID
	settings := httproute.Proxy(snap)
	switch k.Kind {
	case object.KindService:
		if svc, ok := snap.Services.Get(k.ID); ok {
			return serviceFacts(snap, id, svc)
		}
	case object.KindAddress:
		addr, err := netip.ParseAddr(k.ID)
		if a, ok := snap.Addresses.Get(k.ID); ok && err == nil {
			return []wire.EdgeFact{{ID: id, Address: &wire.Address{Address: addr, Holder: a.Holder, Epoch: a.Epoch}}}
		}
	case object.KindCertificate:
		if c, ok := snap.Certificates.Get(k.ID); ok && settings != nil {
			return certificateFacts(id, c)
		}
	case object.KindProxy:
		if settings != nil {
			trusted, _ := httpspec.ParseRanges(settings.Trusted) // it fails for none
			balancers, _ := httpspec.ParseRanges(settings.Balancers)
			p := &wire.Proxy{Trusted: trusted, Balancers: balancers, HealthPath: settings.HealthPath, LogSize: settings.LogSize}
			return []wire.EdgeFact{{ID: id, Proxy: p}}
		}
	default:
	}
	return nil
}

func serviceFacts(snap *store.Snapshot, id string, svc *object.Service) (facts []wire.EdgeFact) {
	if httproute.Relayed(snap, svc) {
		facts = append(facts, wire.EdgeFact{ID: id + "/relay", Relay: &wire.Relay{Service: svc.ID}})
	} else if httproute.RelayedWithoutIPv4(snap, svc) {
		facts = append(facts, wire.EdgeFact{ID: id + ipv6OnlyRelay, Relay: &wire.Relay{Service: svc.ID}})
	}
	if ports := boundPorts(snap, svc); len(ports) > 0 {
		facts = append(facts, wire.EdgeFact{ID: id + "/bound", Bound: &wire.Bound{Service: svc.ID, Ports: ports}})
	}
	if ports := privatePorts(snap, svc); len(ports) > 0 {
		facts = append(facts, wire.EdgeFact{ID: id + "/private", Private: &wire.Private{Service: svc.ID, Ports: ports}})
	}
	if m := memberOf(svc); m != nil {
		facts = append(facts, wire.EdgeFact{ID: id + "/member", Member: m})
	}
	if httproute.Proxy(snap) == nil {
		return facts
	}
	return append(facts, routeFacts(snap, id, svc)...)
}
