package endpoints

import (
	"slices"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// An HTTP route sends the requests for a host name and a path to a service. The nodes' proxies learn of routes,
// certificates and ACME challenges as edge facts ([wire.EdgeFact]): items with an ID in the view of the networks that
// the leader sends to each node. This file derives those facts from the store.

// noHost replaces the host of a route's authentication service if that service is missing. No route leads to it, so the
// proxy then admits nobody.
const noHost = "removed.invalid"

// routeFacts returns the HTTP routes of a service, and the certificates that they have from secrets.
func routeFacts(snap *store.Snapshot, id string, svc *object.Service) (facts []wire.EdgeFact) {
	state := httproute.Draft{State: snap}
	all := &wire.ServiceRoutes{Service: svc.ID, Name: svc.Spec.Name, Created: svc.CreatedAt.UnixNano()}
	for _, r := range httproute.Routes(snap, svc) {
		route := wire.Route{Spec: r}
		route.Users, _ = state.Users(svc.Spec.Annotations, &r) // after an error there are no users, so nobody is admitted
		if _, lacks := httproute.LacksAuthorizer(snap, svc, &r); lacks {
			route.Spec.AuthHost = noHost
		}
		if r.TLS == httpspec.FromSecret {
			// The proxy finds the certificate by the secret's ID, not its name. It gets none if the secret is unusable.
			route.Spec.Secret = ""
			if pair, err := state.KeyPair(svc.Spec.Annotations, &r); err == nil {
				route.Spec.Secret = pair.SecretID
				facts = withCertificate(facts, id, &wire.Certificate{Name: route.Spec.Certificate(""), Chain: pair.Chain, Key: pair.Key})
			}
		}
		all.Routes = append(all.Routes, route)
	}
	if len(all.Routes) == 0 {
		return facts
	}
	return append(facts, wire.EdgeFact{ID: id, Routes: all})
}

// withCertificate adds the certificate of a secret, which several routes may name.
func withCertificate(facts []wire.EdgeFact, id string, c *wire.Certificate) []wire.EdgeFact {
	id += "/" + c.Name
	if slices.ContainsFunc(facts, func(f wire.EdgeFact) bool { return f.ID == id }) {
		return facts
	}
	return append(facts, wire.EdgeFact{ID: id, Certificate: c})
}

// certificateFacts returns the facts for a certificate that the leader manages: the certificate once it has been
// issued, and the challenge of an open order.
func certificateFacts(id string, c *object.Certificate) (facts []wire.EdgeFact) {
	if len(c.Chain) > 0 {
		facts = append(facts, wire.EdgeFact{ID: id, Certificate: &wire.Certificate{Name: c.ID, Chain: c.Chain, Key: c.PrivateKey}})
	}
	if c.Order.Token != "" {
		facts = append(facts, wire.EdgeFact{ID: id + "/challenge", Challenge: &wire.Challenge{Token: c.Order.Token, Answer: c.Order.Answer}})
	}
	return facts
}
