// SPDX-License-Identifier: Apache-2.0

package proof

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/machine"
)

const (
	// gossipPort is open between the machines of every swarm of Docker's, and dockerd listens there.
	gossipPort = 7946
	// closedPort is one at which a task is not expected to listen.
	closedPort = 1
)

// Dials returns the connections that must all pass for a check to pass. The error says why it
// fails without any.
func (s Side) Dials(c Check) ([]Dial, error) {
	switch c.Kind {
	case Port, NearPort:
		return s.toPort(c)
	case Outbound, Neighbour, Peer:
		return s.fromService(c), nil
	case Network:
		return s.overNetwork(c), nil
	case Health:
		if n := s.healthy(c.Service); n < c.Healthy {
			return nil, fmt.Errorf("%d of %d containers pass it", n, c.Healthy)
		}
	}
	return nil, nil
}

// running returns the tasks of a service that run on a machine.
func (s Side) running(service string, m Machine) (tasks []swarm.Task) {
	for _, t := range s.Tasks {
		if t.ServiceID != "" && t.ServiceID == s.Services[service].ID && t.NodeID == m.Node && t.Status.State == swarm.TaskStateRunning {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// hosts returns the machines on which a service runs.
func (s Side) hosts(service string) []Machine {
	return slices.DeleteFunc(slices.Clone(s.Machines), func(m Machine) bool { return len(s.running(service, m)) == 0 })
}

func (s Side) healthy(service string) (n int) {
	for _, m := range s.Machines {
		for _, c := range m.Containers {
			if c.Service == service && c.Healthy {
				n++
			}
		}
	}
	return n
}

// next returns the machine after m, in a ring.
func (s Side) next(m Machine) Machine {
	i := slices.IndexFunc(s.Machines, func(o Machine) bool { return o.Node == m.Node })
	return s.Machines[(i+1)%len(s.Machines)]
}

func (s Side) toPort(c Check) (dials []Dial, err error) {
	machines := s.hosts(c.Service)
	if c.Machine != "" { // a machine that has left the swarm since has no clients
		machines = slices.DeleteFunc(slices.Clone(s.Machines), func(m Machine) bool { return m.ID != c.Machine })
	}
	for _, m := range machines {
		port := s.published(c, m)
		if port == 0 {
			return nil, errors.New("it is not published on " + m.Host)
		}
		d := Dial{MigrateDial: machine.MigrateDial{To: netip.AddrPortFrom(m.Addr, uint16(port))}, Prober: m.Prober, Where: "on " + m.Host}
		switch from := s.next(m); {
		case s.Far: // the machine's prober is another machine
		case c.Kind == NearPort || from.Node == m.Node:
			d.StandIn, d.To = true, netip.AddrPortFrom(netip.IPv4Unspecified(), d.To.Port())
		default:
			d.Prober, d.Where = from.Prober, d.Where+", from "+from.Host
		}
		dials = append(dials, d)
	}
	return dials, nil
}

// published returns the number that a port has on a machine, or 0.
func (s Side) published(c Check, m Machine) uint32 {
	if c.Port.PublishedPort != 0 {
		return c.Port.PublishedPort
	}
	ports := s.Services[c.Service].Endpoint.Ports
	if tasks := s.running(c.Service, m); onHost(c.Port) && len(tasks) > 0 {
		ports = tasks[0].Status.PortStatus.Ports
	}
	for _, p := range ports {
		if p.TargetPort == c.Port.TargetPort && isTCP(p) && p.PublishedPort != 0 && (onHost(c.Port) || !onHost(p)) {
			return p.PublishedPort
		}
	}
	return 0
}

func (s Side) fromService(c Check) (dials []Dial) {
	for _, m := range s.hosts(c.Service) {
		d := Dial{MigrateDial: machine.MigrateDial{Service: c.Service, To: c.Peer, StandIn: c.Kind == Outbound}, Prober: m.Prober, Where: "on " + m.Host}
		if to := s.next(m); c.Kind == Neighbour {
			// Docker does not run on a node that only Skep's swarm has.
			if to.ID == "" || to.Node == m.Node || !to.Addr.IsPrivate() {
				continue
			}
			d.To, d.Where = netip.AddrPortFrom(to.Addr, gossipPort), "from "+m.Host+" to "+to.Host
		}
		dials = append(dials, d)
	}
	return dials
}

// overNetwork connects one task on each machine of a network to one on the next machine.
func (s Side) overNetwork(c Check) (dials []Dial) {
	type member struct {
		Machine
		service string
		addr    netip.Addr
	}
	var ring []member
	for _, m := range s.Machines {
		for _, service := range c.Users {
			if addr := addressOn(c.Network, s.running(service, m)); addr.IsValid() {
				ring = append(ring, member{m, service, addr})
				break
			}
		}
	}
	if len(ring) < 2 || s.Far {
		return nil
	}
	for i, from := range ring {
		to := ring[(i+1)%len(ring)]
		dials = append(dials, Dial{
			MigrateDial: machine.MigrateDial{Service: from.service, To: netip.AddrPortFrom(to.addr, closedPort)},
			Prober:      from.Prober, Where: "from " + from.Host + " to " + to.Host,
		})
	}
	return dials
}

func addressOn(network string, tasks []swarm.Task) netip.Addr {
	for _, t := range tasks {
		for _, a := range t.NetworksAttachments {
			if a.Network.Spec.Name == network && len(a.Addresses) > 0 {
				return a.Addresses[0].Addr()
			}
		}
	}
	return netip.Addr{}
}
