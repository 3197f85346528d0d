package skepapi

import (
	"cmp"
	"net/netip"

	"skep/admin/problems"
	"skep/store"
	"skep/store/volumes"
)

// addRoutes adds the subnets of the overlay networks, and those that the nodes route.
func (a *MonitorAPI) addRoutes(f *problems.Facts, s *store.Snapshot) {
	if a.Routed == nil {
		return
	}
	f.Routed = map[netip.Prefix][]string{}
	for n := range s.Nodes.All() {
		for _, p := range a.Routed(n.ID) {
			f.Routed[p] = append(f.Routed[p], cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	for n := range s.Networks.All() {
		if n.PendingDelete || n.IPAMOptions == nil {
			continue
		}
		o := problems.Overlay{ID: n.ID, Name: n.Spec.Name, Stack: n.Spec.Labels[volumes.StackLabel], Ingress: n.Spec.Ingress}
		for _, c := range n.IPAMOptions.Configs {
			o.Subnets = append(o.Subnets, c.Subnet)
			if pool := cmp.Or(c.Range, c.Subnet); pool.Addr().Is4() {
				const reserved = 3 // the first address, the last one and the gateway
				o.Addresses += 1<<(32-pool.Bits()) - reserved
			}
		}
		f.Overlays = append(f.Overlays, o)
	}
}
