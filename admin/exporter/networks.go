package exporter

import (
	"github.com/moby/moby/api/types/container"

	"skep/store/object"
)

// Networks holds the kernel's counters of this node's networks.
type Networks struct {
	Overlays []Overlay
	// Node is of the node's own network namespace, Mesh of the routing mesh's.
	Node, Mesh *Conntrack
}

// Overlay is the traffic of an overlay network between this node and others.
type Overlay struct {
	ID, Name string
	Traffic  container.NetworkStats
}

// Conntrack is the state of connection tracking in a network namespace.
type Conntrack struct{ Entries, Limit, Dropped uint64 }

func (f *families) networks(n Networks, health *object.NetworkHealth) {
	for _, o := range n.Overlays {
		f.traffic("skep_overlay", &o.Traffic, labels("network", o.ID, "network_name", o.Name))
	}
	if c := n.Node; c != nil {
		f.gauge("skep_node_connections", "Connections that the node's kernel tracks.", float64(c.Entries), nil)
		f.gauge("skep_node_connections_limit", "The most connections that the kernel tracks: nf_conntrack_max.", float64(c.Limit), nil)
		f.counter("skep_node_dropped_connections_total", "Connections that the node's kernel could not track.", float64(c.Dropped), nil)
	}
	if c := n.Mesh; c != nil {
		f.gauge("skep_mesh_connections", "Connections in this node's routing mesh, with those that closed lately.", float64(c.Entries), nil)
		f.counter("skep_mesh_dropped_connections_total", "Connections that the routing mesh could not track.", float64(c.Dropped), nil)
	}
	if health != nil {
		f.gauge("skep_mesh_port_conflicts", "Published ports that this node cannot serve or reserve.", float64(len(health.Conflicts)), nil)
		f.gauge("skep_overlay_missing_networks", "Networks that this node needs and could not set up.", float64(len(health.Missing)), nil)
		f.counter("skep_network_repairs_total", "Devices, rules and entries that were found changed and set again.", float64(health.Repaired), nil)
	}
}

// traffic adds the counters of network devices.
func (f *families) traffic(prefix string, s *container.NetworkStats, l labelSet) {
	f.counter(prefix+"_receive_bytes_total", "Bytes received.", float64(s.RxBytes), l)
	f.counter(prefix+"_transmit_bytes_total", "Bytes sent.", float64(s.TxBytes), l)
	f.counter(prefix+"_dropped_packets_total", "Packets that were dropped or had errors, in both directions.",
		float64(s.RxDropped+s.TxDropped+s.RxErrors+s.TxErrors), l)
}
