package record

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

// DisablesIPv6 reports whether the container turns IPv6 off for all of its interfaces.
func (r *Container) DisablesIPv6() bool {
	return r.Host.Sysctls["net.ipv6.conf.all.disable_ipv6"] == "1"
}

// EndpointSettings returns the user's settings for a network; never nil.
func (r *Container) EndpointSettings(name string) *network.EndpointSettings {
	return cmp.Or(r.Endpoints()[name], &network.EndpointSettings{})
}

// ShownMode returns the network mode for the API: the one that was asked for, whatever has been connected
// since. Declarative clients compare it with what they sent.
func (r *Container) ShownMode() container.NetworkMode {
	return cmp.Or(r.CreatedMode, r.Host.NetworkMode)
}

// Exclusive reports whether a network mode allows no other network.
func Exclusive(m container.NetworkMode) bool { return m.IsHost() || m.IsNone() || m.IsContainer() }

// NetworkRefs returns the names or IDs that the user gave for networks with devices: first
// that of the network mode, then the others in order. The overlays of a task replace its mode.
func (r *Container) NetworkRefs() []string {
	var refs []string
	if len(r.Extra.Overlays) == 0 {
		refs = append(refs, cmp.Or(string(r.Host.NetworkMode), network.NetworkBridge))
	}
	for _, ref := range slices.Sorted(maps.Keys(r.Endpoints())) {
		if !slices.Contains(refs, ref) {
			refs = append(refs, ref)
		}
	}
	return slices.DeleteFunc(refs, func(ref string) bool { return ref == "" || Exclusive(container.NetworkMode(ref)) })
}

// Endpoints returns the user's settings by network. The map must not be changed.
func (r *Container) Endpoints() map[string]*network.EndpointSettings {
	if r.Network == nil {
		return nil
	}
	return r.Network.EndpointsConfig
}

// Connect adds a network, in place of the refs that the record has for it. A container on no
// network gets it as its network mode.
func (r *Container) Connect(name string, s *network.EndpointSettings, refs []string) {
	refs = append(slices.Clip(refs), network.NetworkNone)
	r.removeEndpoints(refs)
	r.Network.EndpointsConfig[name], r.Disconnected = s, false
	if slices.Contains(refs, string(r.Host.NetworkMode)) {
		r.CreatedMode = r.ShownMode()
		r.Host.NetworkMode = container.NetworkMode(name)
	}
}

// Disconnect removes networks. If one was the container's network mode, the next network
// becomes that, or "none" after the last one.
func (r *Container) Disconnect(refs []string) {
	r.removeEndpoints(refs)
	if !slices.Contains(refs, string(r.Host.NetworkMode)) {
		return
	}
	r.CreatedMode = r.ShownMode()
	r.Host.NetworkMode, r.Disconnected = network.NetworkNone, true
	if left := r.NetworkRefs(); len(left) > 0 {
		r.Host.NetworkMode, r.Disconnected = container.NetworkMode(left[0]), false
	}
}

// removeEndpoints replaces the record's map of settings, which its copies share, by one without
// these networks.
func (r *Container) removeEndpoints(refs []string) {
	kept := map[string]*network.EndpointSettings{}
	for ref, s := range r.Endpoints() {
		if !slices.Contains(refs, ref) {
			kept[ref] = s
		}
	}
	r.Network = &network.NetworkingConfig{EndpointsConfig: kept}
}
