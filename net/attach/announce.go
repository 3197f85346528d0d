// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/net/dns"
	"skep/net/endpoint"
)

// summary is what an event says about a network.
type summary struct{ id, name, driver string }

func (n *nodeNetwork) summary() summary { return summary{n.ID, n.Name, n.Driver} }

// event publishes an event of a network, with a container's ID if it is about one.
func (reg *registry) event(action events.Action, n summary, container string) {
	if reg.events == nil {
		return
	}
	attrs := map[string]string{"name": n.name, "type": n.driver}
	if container != "" {
		attrs["container"] = container
	}
	now := time.Now()
	reg.events(events.Message{
		Type: events.NetworkEventType, Action: action, Actor: events.Actor{ID: n.id, Attributes: attrs},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
}

// announce updates the names and publishes the events for the change of an endpoint. The
// devices of both records are still reserved.
func (reg *registry) announce(old, next *record) {
	if old.Requested.OnUserDefined() || next.Requested.OnUserDefined() {
		reg.setNames()
	}
	before, after := reg.shownNetworks(old), reg.shownNetworks(next)
	for _, n := range before {
		if !slices.Contains(after, n) {
			reg.event(events.ActionDisconnect, n, old.Requested.ID)
		}
	}
	for _, n := range after {
		if !slices.Contains(before, n) {
			reg.event(events.ActionConnect, n, next.Requested.ID)
		}
	}
}

// shownNetworks returns the networks that the API shows an endpoint on.
func (reg *registry) shownNetworks(r *record) (list []summary) {
	switch name := r.Requested.Network; name {
	case onHost:
		list = append(list, summary{reg.bridge.IDs[name], name, "host"})
	case onNone:
		list = append(list, summary{reg.bridge.IDs[name], name, "null"})
	}
	for _, d := range r.Made.Devices {
		if shown(r.Requested, d) {
			list = append(list, reg.network(d.Network).summary())
		}
	}
	for _, o := range r.Requested.Overlays {
		list = append(list, summary{o.Network, o.Name, "overlay"})
	}
	return list
}

// shown reports whether the API shows a device. It hides the one that containers on the
// swarm's networks have only for outgoing traffic.
func shown(e endpoint.Endpoint, d endpoint.Device) bool {
	return len(e.Overlays) == 0 || localOn(e, d.Network).Network != ""
}

// setNames gives the name server the containers on the users' networks.
func (reg *registry) setNames() {
	if reg.names == nil {
		return
	}
	reg.mu.Lock() // also keeps an older state from being set after a newer one
	defer reg.mu.Unlock()
	all := map[string]*dns.Network{}
	for id, n := range reg.networks {
		if n.Name != onBridge {
			all[id] = &dns.Network{ID: id, Name: n.Name, Subnets: n.Subnets()}
		}
		if n.Name != onBridge && n.bridge == "" {
			all[id].Subnets = nil // other hosts are in them, whose names other servers know
		}
	}
	for _, r := range reg.records {
		for _, d := range r.Made.Devices {
			if n := all[d.Network]; n != nil {
				n.Endpoints = append(n.Endpoints, dns.Endpoint{Names: localOn(r.Requested, d.Network).DNSNames, Addresses: addressesOf(d)})
			}
		}
	}
	reg.names(all)
}

func addressesOf(d endpoint.Device) (list []netip.Addr) {
	for _, p := range d.Addresses {
		list = append(list, p.Addr())
	}
	return list
}
