package exporter

import "skep/store/holders"

func (f *families) floating(addresses []holders.Status) {
	for _, a := range addresses {
		l := labels("address", a.Address)
		f.gauge("skep_swarm_address_held", "Whether a floating IP is held by a node that is not down.", is(a.Holder != ""), l)
		f.counter("skep_swarm_address_moves_total", "How often a floating IP has moved to another node.", float64(a.Epoch), l)
	}
}
