package openports

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/admin/api"
	"skep/appliance/dataplane"
	"skep/net/attach"
	"skep/net/firewall"
	"skep/net/ingress"
	"skep/net/link"
	"skep/net/modules"
	"skep/net/proxyconfig"
	"skep/store/datastore"
	"skep/store/tunnel"
)

const (
	// unnamedOfSkep is the owner of Skep's sockets at other ports than the usual ones.
	unnamedOfSkep = "Skep"
	// firstEphemeral begins the ports that the kernel gives to clients.
	firstEphemeral = 32768
)

// Survey looks at this node's machine.
type Survey struct {
	Name       func() string
	Own        *attach.Attach
	Plane      *dataplane.Plane
	Containers interface {
		List(ctx context.Context, all, size bool) ([]container.Summary, error)
		OpenDataStores() map[string]datastore.Private
	}
}

// FacesInternet reports whether the machine has a public address, or a default route behind which NAT may be.
func (s *Survey) FacesInternet() bool {
	m, err := s.addresses()
	return err != nil || len(m.outward) > 0
}

// List returns the machine's ports.
func (s *Survey) List(ctx context.Context) (api.Ports, error) {
	ports, err := s.list(ctx)
	for name, open := range s.Containers.OpenDataStores() {
		ports.Notes = append(ports.Notes, fmt.Sprintf("container %s on %s %s. To admit only private addresses and the nodes, create the container again",
			name, s.Name(), open.ExplainOpen()))
	}
	return ports, err
}

func (s *Survey) list(ctx context.Context) (api.Ports, error) {
	m, err := s.addresses()
	if err != nil || len(m.outward) == 0 {
		return api.Ports{}, err
	}
	if m.rules, err = firewall.Read(); err != nil {
		return api.Ports{}, err
	}
	sockets, err := link.Sockets()
	if err != nil && modules.Load("tcp_diag", "udp_diag") == nil {
		sockets, err = link.Sockets()
	}
	if err != nil {
		return api.Ports{}, err
	}
	owners, err := s.containerOwners(ctx)
	if err != nil {
		return api.Ports{}, err
	}
	// Translated ports come first, because the sockets that reserve them get no packets.
	swarm := s.Plane.Ports()
	listeners := slices.Concat(s.ofContainers(owners), s.ofMesh(swarm))
	holders := socketHolders(owners)
	for _, socket := range sockets {
		l := ofSocket(socket, holders[socket.Inode], swarm)
		onlySends := l.owner == unnamedOfSkep && l.udp && l.at.Port() >= firstEphemeral
		if !onlySends {
			listeners = append(listeners, l)
		}
	}
	return m.list(listeners), nil
}

func (s *Survey) addresses() (*machine, error) {
	assigned, err := link.AllAssigned()
	if err != nil {
		return nil, err
	}
	uplink, err := link.DefaultDevice()
	if err != nil {
		return nil, err
	}
	m := &machine{name: s.Name(), assigned: assigned}
	isPublic := func(a link.Assigned) bool {
		return tunnel.IsPublic(a.Prefix.Addr()) && !strings.HasPrefix(a.Device.Name, s.Own.Bridge().Name)
	}
	onUplink := func(a link.Assigned) bool {
		return uplink != nil && a.Device.Index == uplink.Index && a.Prefix.Addr().Is4() && a.Prefix.Addr().IsGlobalUnicast()
	}
	behindNAT := !slices.ContainsFunc(assigned, func(a link.Assigned) bool { return onUplink(a) && isPublic(a) })
	for _, a := range assigned {
		if !isPublic(a) && (!behindNAT || !onUplink(a)) {
			continue
		}
		if a.Device.Name == "lo" && uplink != nil { // packets for a routed address still arrive at the card
			a.Device = *uplink
		}
		m.outward = append(m.outward, a)
	}
	return m, nil
}

// containerOwners returns "service NAME" or "container NAME" by the containers' IDs.
func (s *Survey) containerOwners(ctx context.Context) (map[string]string, error) {
	all, err := s.Containers.List(ctx, true, false)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	owners := map[string]string{}
	for _, c := range all {
		if service := c.Labels["com.docker.swarm.service.name"]; service != "" {
			owners[c.ID] = "service " + service
		} else if len(c.Names) > 0 {
			owners[c.ID] = "container " + strings.TrimPrefix(c.Names[0], "/")
		}
	}
	return owners, nil
}

func (s *Survey) ofContainers(owners map[string]string) (all []listener) {
	for _, e := range s.Own.Published() {
		for _, p := range e.Ports {
			at, err := netip.ParseAddr(p.HostIP)
			if err != nil {
				at = netip.IPv4Unspecified()
			}
			if p.AtIPv6() == e.Address.Is6() {
				all = append(all, listener{
					udp: p.Protocol == network.UDP, at: netip.AddrPortFrom(at.Unmap(), p.Host), target: netip.AddrPortFrom(e.Address, p.Container),
					owner: owners[e.ID], published: true, private: p.Private,
				})
			}
		}
	}
	return all
}

func (s *Survey) ofMesh(swarm dataplane.Ports) (all []listener) {
	for _, p := range swarm.Mesh {
		addresses := p.Addresses
		if len(addresses) == 0 {
			addresses = []netip.Addr{netip.IPv4Unspecified()}
		}
		for _, at := range addresses {
			if at.Is4() && p.Protocol != network.SCTP { // on IPv6 the proxy has a socket
				all = append(all, listener{
					udp: p.Protocol == network.UDP, at: netip.AddrPortFrom(at, p.Port), target: netip.AddrPortFrom(s.Own.Bridge().Sandbox, p.Port),
					owner: "service " + p.Service, published: true, inMesh: true, private: p.Private,
				})
			}
		}
	}
	return all
}

func ofSocket(s link.Socket, h holder, swarm dataplane.Ports) listener {
	l := listener{udp: s.UDP, at: s.At, device: s.Device}
	port := proxyconfig.Port{Number: s.At.Port(), UDP: s.UDP, IPv6: s.At.Addr().Is6()}
	if !s.At.Addr().IsUnspecified() {
		port.Address = s.At.Addr()
	}
	relayed, proxied := swarm.Proxy[port]
	switch {
	case h.container != "":
		l.owner, l.published = h.container+" (host network)", true
	case s.UDP && slices.Contains(swarm.Data, port.Number):
		l.owner, l.nodesOnly = "Skep (overlay networks)", true
	case h.program != "":
		l.owner = "program " + h.program
	case relayed != "":
		l.owner, l.published = "service "+relayed, true
		l.private = !s.UDP && slices.ContainsFunc(swarm.Mesh, func(p ingress.Published) bool { return p.Private && p.Port == port.Number })
	case proxied:
		l.owner, l.published = api.OwnerProxy, true
	case h.skep:
		l.owner = unnamedOfSkep + map[uint16]string{2376: " (remote access)", 2377: " (managers)", 7946: " (failure detection)"}[port.Number]
	default:
		l.owner = "the kernel"
	}
	return l
}
