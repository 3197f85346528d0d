package network

import (
	"context"
	"errors"

	"skep/admin/exporter"
	"skep/net/link"
)

// Sample reads the counters of the networks.
func (p *Network) Sample(ctx context.Context) (s exporter.Networks, err error) {
	err = readConntrack(&s.Node)
	for _, n := range p.Plane.SwarmNetworks() {
		traffic, trafficErr := p.overlay.Traffic(ctx, n.ID)
		if err = errors.Join(err, trafficErr); traffic != nil {
			s.Overlays = append(s.Overlays, exporter.Overlay{ID: n.ID, Name: n.Name, Traffic: *traffic})
		}
		if path, ok := p.overlay.Namespace(n.ID); ok && n.Ingress {
			err = errors.Join(err, link.Within(path, func() error { return readConntrack(&s.Mesh) }))
		}
	}
	return s, err
}

func readConntrack(to **exporter.Conntrack) error {
	stats, err := link.ReadConntrackStats()
	if err == nil {
		*to = new(exporter.Conntrack(stats))
	}
	return err
}
