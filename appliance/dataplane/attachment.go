package dataplane

import (
	"context"
	"fmt"
	"maps"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/net/dns"
	"skep/net/endpoint"
)

// Attachment returns the container's attachment to the node's and the swarm's
// networks.
func (con *connector) Attachment(id string) (endpoint.Attachment, bool) {
	at, ok := con.cfg.Attach.Attachment(id)
	if !ok {
		return at, false
	}
	return con.withOverlays(at), true
}

// withOverlays adds the swarm's networks and the name server to an attachment of net/attach.
func (con *connector) withOverlays(at endpoint.Attachment) endpoint.Attachment {
	e := at.Endpoint
	if !followed(e) {
		return at
	}
	at = at.Clone()
	d := con.reg.current()
	at.Overlays = nil
	for _, o := range e.Overlays {
		oa := endpoint.OverlayAttachment{
			Overlay: o.Clone(), EndpointID: endpoint.OverlayEndpointID(o.Task, o.Network), Interface: deviceName(e, o.Network),
		}
		if addrs := addressesOf(o.Addresses); len(addrs) > 0 {
			oa.MAC = endpoint.OverlayMAC(addrs).String()
		}
		if n := d.network(o.Network); n != nil {
			for _, s := range n.spec.Subnets {
				oa.Gateways = append(oa.Gateways, s.Gateway)
			}
		}
		at.Overlays = append(at.Overlays, oa)
	}
	at.Nameserver = nameservers(e, at.Nameserver)
	return at
}

// nameservers returns the servers of the container's resolv.conf: the node's resolver on a
// network whose endpoints have names, else the user's, else own.
func nameservers(e endpoint.Endpoint, own []string) (servers []string) {
	if needsDNS(e) {
		return []string{dns.Address}
	}
	if e.DNS == nil || len(e.DNS.Nameservers) == 0 {
		return own
	}
	for _, a := range e.DNS.Nameservers {
		servers = append(servers, a.String())
	}
	return servers
}

// deviceName returns the name of a network's device inside the container. The swarm's
// networks have the first numbers, in their order. The node's bridge follows, if the
// container has a device there, and the routing mesh is last. A network that was
// connected while the container ran has a name of its own.
func deviceName(e endpoint.Endpoint, id string) string {
	number := 0
	for _, o := range e.Overlays {
		switch {
		case o.Network == id && o.Interface != "":
			return o.Interface
		case o.Ingress:
		case o.Network == id:
			return fmt.Sprintf("eth%d", number)
		default:
			number++
		}
	}
	if !e.Internal || len(e.Ports) > 0 {
		number++
	}
	return fmt.Sprintf("eth%d", number)
}

// Stats returns the counters of the container's devices, by their names inside.
func (con *connector) Stats(id string) (map[string]container.NetworkStats, error) {
	own, err := con.cfg.Attach.Stats(id)
	if err != nil || con.reg.container(id) == nil {
		return own, err
	}
	swarms, err := con.cfg.Overlay.Stats(id)
	if err != nil {
		return nil, fmt.Errorf("read counters: %w", err)
	}
	all := maps.Clone(own)
	maps.Copy(all, swarms)
	return all, nil
}

// List returns the node's own networks.
func (con *connector) List(ctx context.Context) ([]network.Inspect, error) {
	return con.cfg.Attach.List(ctx)
}
