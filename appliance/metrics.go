package appliance

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/exporter"
	"skep/admin/problems"
	"skep/appliance/hostinfo"
	"skep/net/link"
)

// metricsRoute returns GET /metrics of a node that is not locked.
func (n *node) metricsRoute() admin.Route {
	return exporter.Route(n.sample, n.recorder, n.logger.With("part", "metrics"))
}

// lockedMetricsRoute returns GET /metrics of a locked node: its state and its machine.
func (n *node) lockedMetricsRoute(l *lock) admin.Route {
	return exporter.Route(func(context.Context) (exporter.Sample, error) {
		s, err := n.sampleHost()
		s.Facts = problems.Facts{Now: time.Now(), Info: swarm.Info{LocalNodeState: l.state()}, Machine: problems.Machine{Disk: hostinfo.Disk(n.dir.Path())}}
		return s, err
	}, n.recorder, l.logger)
}

func (n *node) sampleHost() (exporter.Sample, error) {
	h, err := exporter.ReadHost()
	return exporter.Sample{Version: Version, Hostname: n.host.Name(), Host: h}, err
}

// sample reads all parts of the node. After an error it has the other parts.
func (n *node) sample(ctx context.Context) (exporter.Sample, error) {
	s, hostErr := n.sampleHost()
	var containersErr, networksErr error
	var wg sync.WaitGroup
	wg.Go(func() { s.Containers, containersErr = n.sampleContainers() })
	wg.Go(func() { s.Networks, networksErr = n.network.sample(ctx) })
	s.Facts = n.api.Facts(ctx, n.membership.Info(ctx))
	if m := n.membership.Stats(); m != nil {
		s.Membership = (*exporter.Membership)(m)
		s.Facts.Stale = m.Raft != nil && !m.Raft.HasLeader
	}
	wg.Wait()
	return s, errors.Join(hostErr, containersErr, networksErr)
}

func (n *node) sampleContainers() ([]exporter.Container, error) {
	usages, err := n.containers.Usages()
	all := make([]exporter.Container, len(usages))
	for i, u := range usages {
		all[i] = exporter.Container(u)
	}
	return all, err
}

func (p *network) sample(ctx context.Context) (s exporter.Networks, err error) {
	err = readConntrack(&s.Node)
	for _, n := range p.plane.SwarmNetworks() {
		traffic, failed := p.overlay.Traffic(ctx, n.ID)
		if err = errors.Join(err, failed); traffic != nil {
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
