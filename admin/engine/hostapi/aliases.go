package hostapi

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
)

// withAliasesBefore145 adds the container's short ID and host name to its aliases on user-defined
// networks. Clients before 1.45 look for them there, later ones in DNSNames.
func withAliasesBefore145(c container.InspectResponse) container.InspectResponse {
	if c.NetworkSettings == nil || c.Config == nil {
		return c
	}
	s := *c.NetworkSettings
	s.Networks = maps.Clone(s.Networks)
	for name, e := range s.Networks {
		if e == nil || !container.NetworkMode(name).IsUserDefined() {
			continue
		}
		e = e.Copy()
		for _, alias := range []string{c.ID[:min(len(c.ID), 12)], c.Config.Hostname} {
			if alias != "" && !slices.Contains(e.Aliases, alias) {
				e.Aliases = append(e.Aliases, alias)
			}
		}
		s.Networks[name] = e
	}
	c.NetworkSettings = &s
	return c
}
