package tasks

import (
	"net/netip"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/net/endpoint"
	"skep/store/labelspec"
	"skep/store/object"
)

// networkMode returns which of the node's own networks the task uses, by default the bridge.
func networkMode(a *object.Assignment) container.NetworkMode {
	for _, n := range a.Revision.Spec.Networks {
		switch n.Target {
		case network.NetworkHost, network.NetworkNone:
			return container.NetworkMode(n.Target)
		}
	}
	return network.NetworkBridge
}

// endpoints returns the task's ports on the node and its overlays. Ports in ingress mode belong to
// the overlay of the routing mesh. A task on the host's network, or on none, is not in the mesh.
func endpoints(a *object.Assignment) (ports []endpoint.Port, overlays []endpoint.Overlay) {
	ports, mesh := splitPorts(a)
	if networkMode(a) != network.NetworkBridge {
		return ports, nil
	}
	for i, n := range a.Task.Networks {
		o := endpoint.Overlay{Network: n.ID, Task: a.Task.ID, Addresses: n.Addresses, Aliases: n.Aliases}
		config, named := networkConfig(a, n.ID)
		o.Options = config.DriverOpts
		if last := i == len(a.Task.Networks)-1; last && len(mesh) > 0 && !named {
			o.Ingress, o.Ports = true, mesh
		} else if a.Task.OwnsNames {
			o.OwnNames = append([]string{a.Revision.Service.Name}, n.Aliases...)
		}
		overlays = append(overlays, o.Clone())
	}
	return ports, overlays
}

// networkConfig returns the service's settings for a network, and whether it names the network.
// It does not name that of the routing mesh.
func networkConfig(a *object.Assignment, id string) (swarm.NetworkAttachmentConfig, bool) {
	for _, n := range a.Revision.Spec.Networks {
		if n.Target == id {
			return n, true
		}
	}
	return swarm.NetworkAttachmentConfig{}, false
}

// splitPorts returns the task's published ports: those in host mode, and those of the routing mesh.
// The ports that only the HTTP proxy reaches come last, and have no number on the node.
func splitPorts(a *object.Assignment) (host, mesh []endpoint.Port) {
	for _, p := range a.Task.Ports {
		proto := p.Protocol
		if proto == "" {
			proto = network.TCP
		}
		port := endpoint.Port{Protocol: proto, Host: uint16(p.PublishedPort), Container: uint16(p.TargetPort)}
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			port.Private = a.Revision.Private.Has(p)
			host = append(host, atAddresses(port, labelspec.Addresses(a.Revision.Bound, p))...)
		} else {
			mesh = append(mesh, port)
		}
	}
	for _, port := range a.Revision.Routed {
		mesh = append(mesh, endpoint.Port{Protocol: network.TCP, Container: port})
	}
	return host, mesh
}

// atAddresses returns a port once for each address of IPv4 that it is limited to, or as it is if it is
// not limited.
func atAddresses(port endpoint.Port, addresses []netip.Addr) (ports []endpoint.Port) {
	if addresses == nil {
		return []endpoint.Port{port}
	}
	for _, a := range addresses {
		if a.Is4() {
			port.HostIP, port.Floating = a.String(), true
			ports = append(ports, port)
		}
	}
	return ports
}
