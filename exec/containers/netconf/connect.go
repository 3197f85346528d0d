package netconf

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	mobynet "github.com/moby/moby/api/types/network"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// The labels of containers that run a service's task.
const (
	taskLabel    = "com.docker.swarm.task.id"
	serviceLabel = "com.docker.swarm.service.id"
)

// Connect makes the container's network namespace and connects it to its networks.
func (nc *Connector) Connect(ctx context.Context, r *record.Container) (endpoint.Attachment, error) {
	if r.Host.NetworkMode.IsContainer() {
		return nc.joined(r)
	}
	standalone, err := nc.attachStandalone(ctx, r)
	if err != nil {
		return endpoint.Attachment{}, err
	}
	ep, err := nc.endpoint(r, standalone)
	if err == nil {
		err = nameInterfaces(&ep)
	}
	if err != nil {
		return endpoint.Attachment{}, err
	}
	at, err := nc.Networks.Connect(ctx, ep)
	if err != nil && r.Config.Labels[taskLabel] == "" { // "service ps" shows only the beginning of an error
		err = fmt.Errorf("failed to set up container networking: %w", err)
	}
	return at, err
}

// joined returns the attachment of the container whose network this one shares.
func (nc *Connector) joined(r *record.Container) (endpoint.Attachment, error) {
	other, err := nc.Index.Find(r.Host.NetworkMode.ConnectedContainer())
	if err != nil {
		return endpoint.Attachment{}, err
	}
	at, ok := nc.Networks.Attachment(other.Record().ID)
	if !ok || !other.Status().Running {
		return at, errkind.Errorf(errdefs.ErrConflict, "cannot join network namespace of a non running container: container %s is not running", other.Record().Name)
	}
	return at, nil
}

// endpoint returns the container's endpoint on the node's networks and on its overlays.
// Devices are named in this order: overlays, the node's networks, the routing mesh.
func (nc *Connector) endpoint(r *record.Container, standalone []endpoint.Overlay) (endpoint.Endpoint, error) {
	ports, err := publishedPorts(r)
	if err != nil {
		return endpoint.Endpoint{}, err
	}
	ep := endpoint.Endpoint{ID: r.ID, Network: endpoint.OnlyLocals, Ports: ports, Overlays: slices.Concat(r.Extra.Overlays, standalone)}
	ep.Service = r.Config.Labels[serviceLabel]
	chosen := nc.networksOf(r)
	switch {
	case r.Host.NetworkMode.IsHost(), r.Host.NetworkMode.IsNone() && !r.Disconnected:
		ep.Network = string(r.Host.NetworkMode)
	case len(ep.Overlays) > 0 || slices.ContainsFunc(chosen, chosenNetwork.isDefaultBridge):
		ep.Network = mobynet.NetworkBridge
	}
	for _, c := range chosen {
		// The network may have been created, or replaced, after the container.
		if c.local != nil {
			if err = c.check(); err != nil {
				return endpoint.Endpoint{}, err
			}
			ep.Locals = append(ep.Locals, c.request(r))
		}
	}
	if len(ep.Overlays) == 0 && !ep.OnUserDefined() {
		return ep, nil
	}
	before := 0
	for _, o := range ep.Overlays {
		if !o.Ingress {
			before++
		}
	}
	if before > 0 {
		ep.Interface = fmt.Sprintf("eth%d", before)
	}
	dns := nc.resolverConfig(&r.Host)
	dns.Links = nc.dnsLinks(r)
	if len(dns.Nameservers)+len(dns.Search)+len(dns.Options)+len(dns.Links) > 0 {
		ep.DNS = &dns
	}
	return ep, nil
}

// publishedPorts returns the ports that the container publishes on the node.
func publishedPorts(r *record.Container) ([]endpoint.Port, error) {
	ports := append([]endpoint.Port(nil), r.Extra.Ports...)
	for _, p := range slices.SortedFunc(maps.Keys(r.Host.PortBindings), comparePorts) {
		for _, b := range r.Host.PortBindings[p] {
			port, err := publishedPort(p, b)
			if err != nil {
				return nil, err
			}
			port.AlsoIPv6 = r.PublishesIPv6 && port.HostIP == "" && !b.HostIP.Is4()
			ports = withPort(ports, port)
		}
	}
	if r.Host.PublishAllPorts {
		for _, p := range slices.SortedFunc(maps.Keys(r.Config.ExposedPorts), comparePorts) {
			if len(r.Host.PortBindings[p]) == 0 {
				ports = append(ports, endpoint.Port{Protocol: p.Proto(), Container: p.Num(), AlsoIPv6: r.PublishesIPv6})
			}
		}
	}
	for i, p := range ports {
		ports[i].Private = p.Private || p.Protocol == mobynet.TCP && slices.Contains(r.Private, p.Container)
	}
	return ports, nil
}

// withPort adds a port. Clients often name one twice, at 0.0.0.0 and at ::.
func withPort(ports []endpoint.Port, port endpoint.Port) []endpoint.Port {
	i := slices.IndexFunc(ports, func(p endpoint.Port) bool {
		p.AlsoIPv6 = port.AlsoIPv6
		return p == port
	})
	if i < 0 || port.Host == 0 {
		return append(ports, port)
	}
	ports[i].AlsoIPv6 = ports[i].AlsoIPv6 || port.AlsoIPv6
	return ports
}

func publishedPort(p mobynet.Port, b mobynet.PortBinding) (endpoint.Port, error) {
	host, err := mobynet.ParsePortRange(cmp.Or(b.HostPort, "0"))
	if err != nil {
		return endpoint.Port{}, invalid("invalid host port %q: expected a number or a range, such as 8000-8010", b.HostPort)
	}
	port := endpoint.Port{Protocol: p.Proto(), Host: host.Start(), Container: p.Num()}
	if host.End() > host.Start() {
		port.HostLast = host.End()
	}
	if b.HostIP.IsValid() && !b.HostIP.IsUnspecified() {
		port.HostIP = b.HostIP.String()
	}
	return port, nil
}

func comparePorts(a, b mobynet.Port) int {
	return cmp.Or(cmp.Compare(a.Proto(), b.Proto()), cmp.Compare(a.Num(), b.Num()))
}
