// Package openports lists the ports at which a machine answers the internet, what answers there, and who is let in.
//
// It takes the ports that the node translates to containers, and the sockets of all programs, and asks net/firewall about
// each of them at each outward address. Nothing is stored or sent: a manager asks the nodes when a user wants the list.
package openports

import (
	"fmt"
	"net/netip"
	"slices"

	"skep/store/tunnel"

	"skep/admin/api"
	"skep/net/firewall"
	"skep/net/link"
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
	owner  string
	// published is set if a user has asked Skep for the port, and so wants to know that it is closed.
	published bool
	// nodesOnly is set if the node itself keeps strangers out.
	nodesOnly bool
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
			p := api.Port{Port: l.at.Port(), Protocol: "tcp", Owner: l.owner}
			if l.udp {
				p.Protocol = "udp"
			}
			if !l.answersAt(a) || taken[p.Name()] {
				continue
			}
			taken[p.Name()] = true
			p.Nodes = []string{m.name}
			p.Addresses = []string{a.Prefix.Addr().String()}
			p.Private = !tunnel.IsPublic(a.Prefix.Addr())
			if p.Reach, p.From = m.reach(l, a); p.Reach != api.ReachNobody {
				ports.Open = append(ports.Open, p)
			} else if l.published {
				p.Hint = m.opening(l, p.Protocol, listeners)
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

func (m *machine) reach(l listener, at link.Assigned) (_ api.Reach, from []string) {
	p := firewall.Packet{UDP: l.udp, To: netip.AddrPortFrom(at.Prefix.Addr(), l.at.Port()), In: deviceOf(at), Target: l.target}
	if l.target.IsValid() {
		bridge := slices.IndexFunc(m.assigned, func(a link.Assigned) bool { return a.Prefix.Contains(l.target.Addr()) })
		if bridge < 0 {
			return api.ReachUnknown, nil
		}
		p.Out = deviceOf(m.assigned[bridge])
	}
	stranger, except := m.rules.Admits(p)
	switch {
	case stranger == firewall.Blocked && len(except) == 0:
		return api.ReachNobody, nil
	case l.nodesOnly:
		return api.ReachNodes, nil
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

// opening returns the command that opens a port, if the firewall is ufw. If that would open another one too, it is
// inside a comment, so that pasting it opens nothing.
func (m *machine) opening(l listener, protocol string, all []listener) string {
	switch {
	case !m.rules.Ufw:
		return ""
	case !l.target.IsValid():
		return fmt.Sprintf("ufw allow %d/%s", l.at.Port(), protocol)
	}
	// ufw sees a packet after its translation, and a container's address changes. So a rule has only the port.
	command := fmt.Sprintf("ufw route allow %d/%s", l.target.Port(), protocol)
	for _, other := range all {
		hasSameRule := other.udp == l.udp && other.target.Port() == l.target.Port()
		if hasSameRule && other.owner != l.owner && !other.at.Addr().IsLoopback() {
			return fmt.Sprintf("# ufw cannot open it without port %d of %s: publish that at 127.0.0.1 first, or open both with: %s", other.at.Port(), other.owner, command)
		}
	}
	return command
}
