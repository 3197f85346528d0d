package dataplane

import (
	"net/netip"
	"slices"

	"skep/appliance/wire"
	"skep/net/balance"
	"skep/net/dns"
)

// services returns the virtual addresses of a network's services with their backends.
func services(m *wire.NetworkMembers, by map[string][]backendRecord) []balance.Service {
	var list []balance.Service
	for _, s := range byID(m.Services) {
		for _, vip := range s.VIPs {
			list = append(list, balance.Service{Address: vip, Backends: backends(vip, by[s.ID])})
		}
	}
	return list
}

func backends(vip netip.Addr, endpoints []backendRecord) []balance.Backend {
	var list []balance.Backend
	for _, e := range endpoints {
		if a, ok := sameFamily(vip, e.Addresses); ok && e.backend != absent {
			list = append(list, balance.Backend{Address: a, Draining: e.backend == draining})
		}
	}
	return list
}

func sameFamily(as netip.Addr, list []netip.Addr) (netip.Addr, bool) {
	i := slices.IndexFunc(list, func(a netip.Addr) bool { return a.Is4() == as.Is4() })
	if i < 0 {
		return netip.Addr{}, false
	}
	return list[i], true
}

// names returns a network's configuration for net/dns.
func names(m *wire.NetworkMembers, by map[string][]backendRecord) *dns.Network {
	n := &dns.Network{ID: m.ID, Name: m.Name}
	for _, s := range m.Subnets {
		n.Subnets = append(n.Subnets, s.Prefix)
	}
	for _, s := range byID(m.Services) {
		n.Services = append(n.Services, dns.Service{ID: s.ID, Name: s.Name, VIPs: servedVIPs(s.VIPs, by[s.ID])})
	}
	part := map[string]backendState{}
	for _, list := range by {
		for _, e := range list {
			part[e.ID] = e.backend
		}
	}
	for _, e := range byID(m.Endpoints) {
		n.Endpoints = append(n.Endpoints, dns.Endpoint{
			Service: e.Service, Active: part[e.ID] == active,
			Names: e.Names, Aliases: e.Aliases, Addresses: e.Addresses,
		})
	}
	return n
}

// servedVIPs returns the virtual addresses that a service's name resolves to. Tasks that
// turn IPv6 off have no such address, and connections to one that leads to no task are
// dropped. The active endpoints decide, or all if none is active.
func servedVIPs(vips []netip.Addr, endpoints []backendRecord) []netip.Addr {
	if len(vips) < 2 || len(endpoints) == 0 {
		return vips
	}
	someActive := slices.ContainsFunc(endpoints, func(e backendRecord) bool { return e.backend == active })
	return slices.DeleteFunc(slices.Clone(vips), func(vip netip.Addr) bool {
		return vip.Is6() && !slices.ContainsFunc(endpoints, func(e backendRecord) bool {
			return (e.backend == active || !someActive) && slices.ContainsFunc(e.Addresses, netip.Addr.Is6)
		})
	})
}
