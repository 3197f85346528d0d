// Package openports lists the ports that a machine exposes to the internet, what listens on them, and who may connect.
//
// It collects the ports that the node forwards to containers and the sockets of all programs, and asks net/firewall
// whether each is reachable at each external address.
// Nothing is stored or reported in the background: a manager asks the nodes when a user wants the list.
package openports

import (
	"net/netip"
	"slices"

	"skep/admin/api"
	"skep/net/firewall"
	"skep/net/link"
	"skep/store/tunnel"
)

// listener is something that answers at a port.
type listener struct {
	udp bool
	// at has an unspecified address for all addresses of its family.
	at netip.AddrPort
	// device is the index of the only device at which it answers, or 0.
	device int
	// target is valid if the port is translated to a container or to the routing mesh.
	target netip.AddrPort
	// inMesh is set if target is the routing mesh, which keeps its address and has the same port.
	inMesh bool
	owner  string
	// published is set if a user has asked Skep for the port, and so wants to know that it is closed.
	published bool
	// nodesOnly is set if the node itself keeps strangers out.
	nodesOnly bool
	// private is set if it admits private addresses too.
	private bool
}

func (l *listener) protocol() string {
	if l.udp {
		return "udp"
	}
	return "tcp"
}

func (l *listener) answersAt(a link.Assigned) bool {
	own, asked := l.at.Addr(), a.Prefix.Addr()
	hasAddress := own == asked || own.IsUnspecified() && own.Is4() == asked.Is4()
	return hasAddress && (l.device == 0 || l.device == a.Device.Index)
}

// machine has what the list is made from.
type machine struct {
	name string
	// assigned has all addresses, and outward those that the internet may reach.
	assigned, outward []link.Assigned
	rules             *firewall.Ruleset
}

// list judges each listener at each outward address. Of several for one port, the first gets the packets.
func (m *machine) list(listeners []listener) (ports api.Ports) {
	for _, a := range m.outward {
		taken := map[string]bool{}
		for _, l := range listeners {
			p := api.Port{Port: l.at.Port(), Protocol: l.protocol(), Owner: l.owner}
			if !l.answersAt(a) || taken[p.Name()] {
				continue
			}
			taken[p.Name()] = true
			p.Nodes = []string{m.name}
			p.Addresses = []string{a.Prefix.Addr().String()}
			p.Private = !tunnel.IsPublic(a.Prefix.Addr())
			packet := m.packet(l, a)
			if p.Reach, p.From = m.reach(l, packet); p.Reach != api.ReachNobody {
				ports.Open = append(ports.Open, p)
			} else if l.published {
				p.Hint = m.opening(l, packet)
				ports.Closed = append(ports.Closed, p)
			}
		}
	}
	ports.Open = api.MergePorts(ports.Open)
	ports.Closed = api.MergePorts(ports.Closed)
	if m.rules.Translates {
		ports.Caveats = []string{"ports that another program forwards, such as Docker, may be open without being listed"}
	}
	return ports
}

// packet returns what a client of l sends to an address.
func (m *machine) packet(l listener, at link.Assigned) firewall.Packet {
	p := firewall.Packet{UDP: l.udp, To: netip.AddrPortFrom(at.Prefix.Addr(), l.at.Port()), In: deviceOf(at), Target: l.target}
	if bridge := slices.IndexFunc(m.assigned, func(a link.Assigned) bool { return a.Prefix.Contains(l.target.Addr()) }); bridge >= 0 {
		p.Out = deviceOf(m.assigned[bridge])
	}
	return p
}

func (m *machine) reach(l listener, p firewall.Packet) (_ api.Reach, from []string) {
	if lacksBridge := l.target.IsValid() && p.Out.Name == ""; lacksBridge {
		return api.ReachUnknown, nil
	}
	stranger, except := m.rules.Admits(p)
	switch {
	case stranger == firewall.Blocked && len(except) == 0:
		return api.ReachNobody, nil
	case l.nodesOnly:
		return api.ReachNodes, nil
	case l.private:
		return api.ReachPrivate, nil
	case stranger == firewall.Passes:
		return api.ReachAnyone, nil
	case stranger == firewall.Unsure:
		return api.ReachUnknown, nil
	}
	for _, subnet := range except {
		from = append(from, subnet.String())
	}
	return api.ReachSome, from
}

func deviceOf(a link.Assigned) firewall.Device {
	return firewall.Device{Name: a.Device.Name, Index: a.Device.Index}
}
