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
		f.overlay(&o.Traffic, labels("network", o.ID, "network_name", o.Name))
	}
	if c := n.Node; c != nil {
		f.gauge("skep_node_connections", "Connections that the kernel tracks for the whole machine.", float64(c.Entries), nil)
		f.gauge("skep_node_connections_limit", "The most connections that the kernel tracks: `nf_conntrack_max`.", float64(c.Limit), nil)
		f.counter("skep_node_dropped_connections_total", "Connections that the node's kernel could not track.", float64(c.Dropped), nil)
	}
	if c := n.Mesh; c != nil {
		f.gauge("skep_mesh_connections", "Connections in this node's routing mesh. Closed connections are counted for up to two minutes.", float64(c.Entries), nil)
		f.counter("skep_mesh_dropped_connections_total", "Connections that the routing mesh could not track.", float64(c.Dropped), nil)
	}
	if health != nil {
		f.gauge("skep_mesh_port_conflicts", "Published ports that this node cannot serve or reserve.", float64(len(health.Conflicts)), nil)
		f.gauge("skep_overlay_missing_networks", "Networks that this node needs and could not set up.", float64(len(health.Missing)), nil)
		f.counter("skep_network_repairs_total", "Kernel settings of swarm networks (devices, rules and table entries) that the node restored after something else had changed them.",
			float64(health.Repaired), nil)
	}
}

func (f *families) overlay(s *container.NetworkStats, l labelSet) {
	f.counter("skep_overlay_receive_bytes_total", "Bytes received from other nodes.", float64(s.RxBytes), l)
	f.counter("skep_overlay_transmit_bytes_total", "Bytes sent to other nodes.", float64(s.TxBytes), l)
	f.counter("skep_overlay_dropped_packets_total", "Packets to and from other nodes that were dropped or had errors. "+
		"They include broadcasts and multicasts, which overlay networks do not carry.", lostPackets(s), l)
}

// lostPackets counts the packets that were dropped or had errors, in both directions.
func lostPackets(s *container.NetworkStats) float64 {
	return float64(s.RxDropped + s.TxDropped + s.RxErrors + s.TxErrors)
}
