package appliance

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"

	"skep/appliance/base"
	"skep/appliance/config"
	"skep/exec/containers"
	"skep/net/ipam"
)

// containerDefaults converts the node file's section, which [config.Parse] has checked.
func containerDefaults(c config.Containers) containers.Defaults {
	d := containers.Defaults{
		Log: container.LogConfig{Type: c.Log.Driver, Config: c.Log.Options},
		DNS: base.ResolverConfig{Search: c.DNS.Search, Options: c.DNS.Options},
	}
	for _, s := range c.DNS.Servers {
		d.DNS.Nameservers = append(d.DNS.Nameservers, netip.MustParseAddr(s))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Ulimits)) {
		if u, err := units.ParseUlimit(name + "=" + c.Ulimits[name]); err == nil {
			d.Ulimits = append(d.Ulimits, u)
		}
	}
	return d
}

func bridgeRanges(pools []config.Pool) (ranges []ipam.Range) {
	for _, p := range pools {
		ranges = append(ranges, ipam.Range{Base: p.Base, Bits: p.Size})
	}
	return ranges
}
