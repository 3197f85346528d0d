package pool

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/poolapi"
	"skep/store/ident"
)

// claimTime is how long a claim is kept after its container was made. No survey takes longer.
const claimTime = 5 * time.Minute

// claim is a container that inventories may not have yet. So concurrent requests to one manager
// see each other's names, ports and reservations.
type claim struct {
	poolapi.Located
	made time.Time // zero until the node has replied
}

// claim chooses the node, and the name if s has none.
func (p *placer) claim(v view, s *poolapi.Spec) (*claim, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	hosts := withClaims(v, p.claims)
	for try := 0; s.Name == ""; try++ {
		if name := ident.RandomName(try); poolapi.CheckName(hosts, name) == nil {
			s.Name = name
		}
	}
	if err := poolapi.CheckName(hosts, s.Name); err != nil {
		return nil, err
	}
	n, err := place(v.tasks, hosts, s, p.strategy, rand.Uint())
	if err != nil {
		return nil, err
	}
	c := &claim{Located: poolapi.Located{ContainerInfo: poolapi.ContainerInfo{Name: s.Name, State: container.StateCreated, Labels: s.Labels, Use: poolapi.UseOf(s.HostConfig)}, Node: n}}
	p.claims = append(p.claims, c)
	return c, nil
}

// settle notes that a claim's container was made, or drops the claim.
func (p *placer) settle(c *claim, made bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.made = time.Now()
	p.claims = slices.DeleteFunc(p.claims, func(o *claim) bool {
		return o == c && !made || !o.made.IsZero() && time.Since(o.made) > claimTime
	})
}

// withClaims returns the inventories with the containers that they may have missed.
func withClaims(v view, claims []*claim) []poolapi.Host {
	hosts := slices.Clone(v.hosts)
	for _, c := range claims {
		if !c.made.IsZero() && c.made.Before(v.began) {
			continue
		}
		same := func(o poolapi.ContainerInfo) bool { return o.Labels[poolapi.IDLabel] == c.Labels[poolapi.IDLabel] }
		for i, h := range hosts {
			if h.Node.ID == c.Node.ID && !slices.ContainsFunc(h.Value.Containers, same) {
				hosts[i].Value.Containers = append(slices.Clip(h.Value.Containers), c.ContainerInfo)
			}
		}
	}
	return hosts
}
