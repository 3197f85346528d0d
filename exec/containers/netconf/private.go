package netconf

import (
	"skep/exec/containers/record"
	"skep/store/datastore"
	"skep/store/labelspec"
)

// SetPrivatePorts decides which ports of a new container accept only private sources. labels are those of the request,
// because the author of an image must not be able to make a port public.
func SetPrivatePorts(r *record.Container, labels map[string]string) error {
	if len(r.Extra.Ports) > 0 {
		return nil // they are those of a task, on which the managers have decided
	}
	if _, err := labelspec.Public(labels); err != nil {
		return invalid("%v", err)
	}
	r.Private = PrivatePorts(r, labels)
	return nil
}

// PrivatePorts returns the ports of a container that need privacy, and that other machines could reach without it.
func PrivatePorts(r *record.Container, labels map[string]string) (private datastore.Private) {
	if r.Host.NetworkMode.IsHost() {
		return nil // it publishes nothing
	}
	ports, _ := publishedPorts(r) // a container with a wrong port does not start
	for _, p := range ports {
		if !p.AtLoopback() && datastore.NeedsPrivacy(labels, p.Protocol, p.Container) {
			private = private.With(p.Container)
		}
	}
	return private
}
