package endpoints

import (
	"net/netip"
	"slices"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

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

func certificateFacts(id string, c *object.Certificate) (facts []wire.EdgeFact) {
	if len(c.Chain) > 0 {
		facts = append(facts, wire.EdgeFact{ID: id, Certificate: &wire.Certificate{Name: c.ID, Chain: c.Chain, Key: c.PrivateKey}})
	}
	if c.Order.Token != "" {
		facts = append(facts, wire.EdgeFact{ID: id + "/challenge", Challenge: &wire.Challenge{Token: c.Order.Token, Answer: c.Order.Answer}})
	}
	return facts
}

func serviceFacts(snap *store.Snapshot, id string, svc *object.Service) (facts []wire.EdgeFact) {
	if httproute.Relayed(snap, svc) {
		facts = append(facts, wire.EdgeFact{ID: id + "/relay", Relay: &wire.Relay{Service: svc.ID}})
	}
	if ports := boundPorts(snap, svc); len(ports) > 0 {
		facts = append(facts, wire.EdgeFact{ID: id + "/bound", Bound: &wire.Bound{Service: svc.ID, Ports: ports}})
	}
	if httproute.Proxy(snap) == nil {
		return facts
	}
	state := httproute.Draft{State: snap}
	site := &wire.Site{Service: svc.ID, Name: svc.Spec.Name, Created: svc.CreatedAt.UnixNano()}
	for _, r := range httproute.Routes(snap, svc) {
		route := wire.Route{Spec: r}
		route.Users, _ = state.Users(svc.Spec.Annotations, &r) // without users nobody is admitted
		if r.TLS == httpspec.FromSecret {
			route.Spec.Secret = ""
			if pair, err := state.KeyPair(svc.Spec.Annotations, &r); err == nil {
				route.Spec.Secret = pair.SecretID
				facts = withCertificate(facts, id, &wire.Certificate{Name: route.Spec.Certificate(""), Chain: pair.Chain, Key: pair.Key})
			}
		}
		site.Routes = append(site.Routes, route)
	}
	if len(site.Routes) == 0 {
		return facts
	}
	return append(facts, wire.EdgeFact{ID: id, Site: site})
}

// withCertificate adds the certificate of a secret, which several routes may name.
func withCertificate(facts []wire.EdgeFact, id string, c *wire.Certificate) []wire.EdgeFact {
	id += "/" + c.Name
	if slices.ContainsFunc(facts, func(f wire.EdgeFact) bool { return f.ID == id }) {
		return facts
	}
	return append(facts, wire.EdgeFact{ID: id, Certificate: c})
}

// withoutOptions returns a fact for the proxies of a level below optionsFormat.
func withoutOptions(f wire.EdgeFact) *wire.EdgeFact {
	if f.Proxy != nil {
		f.Proxy = &wire.Proxy{Trusted: f.Proxy.Trusted}
	}
	if f.Site != nil {
		site := *f.Site
		site.Routes = nil
		for _, r := range f.Site.Routes {
			if r.Spec.NeedsOptions() {
				r.Users = nil
			}
			site.Routes = append(site.Routes, wire.Route{Spec: r.Spec.WithoutOptions(), Users: r.Users})
		}
		f.Site = &site
	}
	return &f
}
