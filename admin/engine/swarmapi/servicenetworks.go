package swarmapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/net/endpoint"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// checkEndpointOptions refuses the driver-opt of a service's networks with which no task
// could start. The networks are resolved.
func checkEndpointOptions(networks []swarm.NetworkAttachmentConfig) error {
	taken := map[string]bool{"lo": true}
	for _, n := range networks {
		options := endpoint.Options(n.DriverOpts)
		if len(options) > 0 && object.Predefined(n.Target) {
			return httpapi.Unbuilt("driver-opt of a service on a predefined network is")
		}
		if err := options.CheckValues(); err != nil {
			return httpapi.Invalid("driver-opt: %v", err)
		}
		name := options.Interface()
		if name != "" && taken[name] {
			return httpapi.Invalid("driver-opt: two interfaces would have the name %s", name)
		}
		taken[name] = true
	}
	return nil
}

// endpointWarnings names the driver-opt of a service's networks that have no effect.
func endpointWarnings(spec swarm.ServiceSpec) (warnings warning.List) {
	for _, n := range spec.TaskTemplate.Networks {
		ofNode := maps.Clone(n.DriverOpts)
		delete(ofNode, labelspec.FixedIPv4) // the leader obeys these two
		delete(ofNode, labelspec.FixedIPv6)
		if err := endpoint.Options(ofNode).CheckKeys(); err != nil {
			warnings = append(warnings, warning.Once(warning.UnknownNetworkOption, spec.Name+" "+strings.Join(slices.Sorted(maps.Keys(ofNode)), " "),
				"service %s: %v", spec.Name, err))
		}
	}
	return warnings
}
