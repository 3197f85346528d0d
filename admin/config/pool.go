package config

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// NodePool has the settings of the pool, which shows all nodes as one Docker host.
type NodePool struct {
	// Strategy is spread, binpack or random.
	Strategy string `yaml:"strategy"`
	// Exclude keeps this node's containers, images and volumes out of the pool.
	Exclude bool `yaml:"exclude"`
}

func (d *decoder) pool(p *NodePool) field {
	return field{"pool", func(n *yaml.Node, key string) {
		d.mapping(n, key, d.oneOf("strategy", &p.Strategy, "spread", "binpack", "random"), d.boolean("exclude", &p.Exclude))
	}}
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
