package dataplane

import (
	"maps"
	"slices"

	"skep/appliance/wire"
)

// backendState says whether connections to a service may be led to an endpoint.
type backendState int

const (
	// absent endpoints get no connections, and their existing ones are cut.
	absent backendState = iota
	// draining endpoints keep their connections and get no new ones.
	draining
	active
)

// backendRecord is an endpoint of the managers' view with its state as a backend.
type backendRecord struct {
	wire.Endpoint
	backend backendState
}

// endpointsByService returns the endpoints of a network by service, in the order of
// their IDs.
func (in *input) endpointsByService(m *wire.NetworkMembers) map[string][]backendRecord {
	by := map[string][]backendRecord{}
	for _, id := range slices.Sorted(maps.Keys(m.Endpoints)) {
		e := m.Endpoints[id]
		by[e.Service] = append(by[e.Service], backendRecord{e, in.backendState(e)})
	}
	for service, list := range by {
		in.restoreSuspected(service, list)
	}
	return by
}

// backendState returns the state of an endpoint. An endpoint of a node that is down or
// suspected is absent.
func (in *input) backendState(e wire.Endpoint) backendState {
	h, known := in.view.Hosts[e.Node]
	if e.Node != in.self.node && (!known || h.Down || in.suspected[e.Node]) {
		return absent
	}
	wanted := backendStateOf(e.State)
	if least, ok := in.leaving[e.ID]; ok {
		return min(wanted, least)
	}
	return wanted
}

// backendStateOf maps the managers' endpoint state to a backend state.
func backendStateOf(s wire.EndpointState) backendState {
	switch s {
	case wire.EndpointActive:
		return active
	case wire.EndpointDraining:
		return draining
	case wire.EndpointPrepared:
	}
	return absent
}

// restoreSuspected makes endpoints on suspected nodes active if their service has no
// other active ones. The suspicion may be wrong, and acting on it would leave the
// service without a backend.
func (in *input) restoreSuspected(service string, list []backendRecord) {
	if service == "" || slices.ContainsFunc(list, func(t backendRecord) bool { return t.backend == active }) {
		return
	}
	for i, t := range list {
		if t.State == wire.EndpointActive && !in.view.Hosts[t.Node].Down && in.suspected[t.Node] {
			list[i].backend = active
		}
	}
}
