package dataplane

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
)

const (
	// probeTimeout limits how long endpoints and name servers may take to answer.
	probeTimeout = 2 * time.Second
	// maxLookups limits the DNS lookups at a time.
	maxLookups = 16
)

// probeSource is the namespace that a check sends its probes from. Its path is empty
// if this node has no container on the network.
type probeSource struct {
	name, path string
	sources    []netip.Addr
	// hasDNS is set if the namespace has a name server.
	hasDNS bool
}

// probe pings the active endpoints of a network and looks up their names. It adds the
// results to f.
func (p *Plane) probe(ctx context.Context, n *localNetwork, by map[string][]backendRecord, f *observed) {
	if f.source.path == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var targets []netip.Addr
	names := map[string]bool{}
	for _, list := range by {
		for _, e := range list {
			if e.backend == active {
				targets = append(targets, e.Addresses...)
				names[lookupName(n.spec, e)] = true
			}
		}
	}
	delete(names, "")
	if !f.source.hasDNS {
		clear(names)
	}
	f.lookups, f.lookupErrs = map[string][]netip.Addr{}, map[string]error{}
	var mu sync.Mutex
	var err error
	var g errgroup.Group
	g.SetLimit(maxLookups)
	g.Go(func() error {
		f.echoes, err = p.cfg.Echo(ctx, f.source.path, f.source.sources, targets)
		return nil
	})
	for name := range names {
		g.Go(func() error {
			addrs, err := p.cfg.Lookup(ctx, f.source.path, name)
			mu.Lock()
			defer mu.Unlock()
			if f.lookups[name] = addrs; err != nil {
				f.lookupErrs[name] = err
			}
			return nil
		})
	}
	_ = g.Wait()
	if err != nil {
		f.faults = append(f.faults, err.Error())
	}
}

// lookupName returns the name that resolves to the endpoint, maybe among others of its
// service. It is empty if there is none.
func lookupName(m *wire.NetworkMembers, e backendRecord) string {
	if s, ok := m.Services[e.Service]; ok && s.Name != "" {
		return "tasks." + s.Name
	}
	if e.Service == "" && len(e.Names) > 0 {
		return e.Names[0]
	}
	return ""
}
