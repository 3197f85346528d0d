package config

import (
	"slices"
	"strings"
)

// NodePool has the settings of the pool, which shows all nodes as one Docker host.
type NodePool struct {
	// Strategy is spread, binpack or random.
	Strategy string
	// Exclude keeps this node's containers, images and volumes out of the pool.
	Exclude bool
}

func (d *decoder) pool(p *NodePool) value {
	return d.mapping([]field{
		{
			name:  "strategy",
			help:  "How this manager chooses a node for a container that is created through the pool: `spread`, `binpack` or `random`.",
			value: d.oneOf(&p.Strategy, "spread", "binpack", "random"),
		},
		{
			name: "exclude", alwaysShown: true,
			help:  "Keep this node's containers, images and volumes out of the pool.",
			value: d.boolean(&p.Exclude),
		},
	})
}

// PoolSocket returns the socket of the pool, which is beside the first unix socket of the API:
// /run/skep-pool.sock for /run/skep.sock.
func (a Admin) PoolSocket() (Listener, bool) {
	for _, l := range a.Listen {
		if l.Network == "unix" {
			l.Address = strings.TrimSuffix(l.Address, ".sock") + "-pool.sock"
			return l, !slices.Contains(a.Listen, l)
		}
	}
	return Listener{}, false
}
