// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// A [Check] says what must work, but not between which addresses: those depend on where the tasks run, and change
// with the move. This file derives the TCP connections ("dials") that test a check in one swarm. The machines form a
// ring, in which each is paired with the next, so the number of dials grows only linearly.
//
// The "stand-in" is a network namespace on a machine, whose packets the firewall treats like those of another
// machine.

const (
	// gossipPort is open between the machines of every swarm of Docker's, and dockerd listens there.
	gossipPort = 7946
	// closedPort is a port at which no task is expected to listen. A refusal from it shows that packets cross the
	// network in both directions.
	closedPort = 1
)

// Dials returns the connections that must all pass for a check to pass. It returns an error if the check
// fails without trying a connection.
func (s ProofSide) Dials(c Check) ([]ProofDial, error) {
	switch c.Kind {
	case PortCheck, NearPortCheck:
		return s.toPort(c)
	case OutboundCheck, NeighbourCheck, PeerCheck:
		return s.fromService(c), nil
	case NetworkCheck:
		return s.overNetwork(c), nil
	case HealthCheck:
		if n := s.healthy(c.Service); n < c.Healthy {
			return nil, fmt.Errorf("%d of %d containers pass the health check", n, c.Healthy)
		}
	}
	return nil, nil
}

// running returns the tasks of a service that run on a machine.
func (s ProofSide) running(service string, m ProofMachine) (tasks []swarm.Task) {
	for _, t := range s.Tasks {
		ofService := t.ServiceID != "" && t.ServiceID == s.Services[service].ID
		runsHere := t.NodeID == m.Node && t.Status.State == swarm.TaskStateRunning
		if ofService && runsHere {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// hosts returns the machines on which a service runs.
func (s ProofSide) hosts(service string) []ProofMachine {
	return slices.DeleteFunc(slices.Clone(s.Machines), func(m ProofMachine) bool { return len(s.running(service, m)) == 0 })
}

// healthy counts the containers of a service that pass their health check.
func (s ProofSide) healthy(service string) (n int) {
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
func (s ProofSide) next(m ProofMachine) ProofMachine {
	i := slices.IndexFunc(s.Machines, func(o ProofMachine) bool { return o.Node == m.Node })
	return s.Machines[(i+1)%len(s.Machines)]
}

// toPort returns the dials to a published port: on the check's machine, or else on each machine that runs the
// service.
func (s ProofSide) toPort(c Check) (dials []ProofDial, err error) {
	machines := s.hosts(c.Service)
	if c.Machine != "" {
		// If that machine has left the swarm, there are no dials, and the check passes.
		machines = slices.DeleteFunc(slices.Clone(s.Machines), func(m ProofMachine) bool { return m.ID != c.Machine })
	}
	for _, m := range machines {
		port := s.published(c, m)
		if port == 0 {
			return nil, errors.New("it is not published on " + m.Host)
		}
		d := ProofDial{MigrateDial: api.MigrateDial{To: netip.AddrPortFrom(m.Addr, uint16(port))}, Prober: m.Prober, Where: "on " + m.Host}
		switch from := s.next(m); {
		case s.Far: // the prober already is another machine: the Skep node that replaces this one
		case c.Kind == NearPortCheck || from.Node == m.Node:
			// No other machine can try the port, so the machine's stand-in does.
			d.StandIn = true
			d.To = netip.AddrPortFrom(netip.IPv4Unspecified(), d.To.Port())
		default:
			d.Prober = from.Prober
			d.Where += ", from " + from.Host
		}
		dials = append(dials, d)
	}
	return dials, nil
}

// published returns the number under which a check's port is published on a machine, or 0. If the spec names no
// number, the swarm has chosen one: for the service, or in host mode for each task.
func (s ProofSide) published(c Check, m ProofMachine) uint32 {
	if c.Port.PublishedPort != 0 {
		return c.Port.PublishedPort
	}
	ports := s.Services[c.Service].Endpoint.Ports
	if tasks := s.running(c.Service, m); onHost(c.Port) && len(tasks) > 0 {
		ports = tasks[0].Status.PortStatus.Ports
	}
	for _, p := range ports {
		sameTarget := p.TargetPort == c.Port.TargetPort && isTCP(p)
		modeFits := onHost(c.Port) || !onHost(p)
		if sameTarget && modeFits && p.PublishedPort != 0 {
			return p.PublishedPort
		}
	}
	return 0
}

// fromService returns the dials that a service's containers open, one on each of its machines.
func (s ProofSide) fromService(c Check) (dials []ProofDial) {
	for _, m := range s.hosts(c.Service) {
		d := ProofDial{MigrateDial: api.MigrateDial{Service: c.Service, To: c.Peer, StandIn: c.Kind == OutboundCheck}, Prober: m.Prober, Where: "on " + m.Host}
		if to := s.next(m); c.Kind == NeighbourCheck {
			// The connection goes to dockerd's port, and Docker does not run on a node that only Skep has.
			hasDocker := to.ID != ""
			isNeighbour := to.Node != m.Node && to.Addr.IsPrivate()
			if !hasDocker || !isNeighbour {
				continue
			}
			d.To = netip.AddrPortFrom(to.Addr, gossipPort)
			d.Where = "from " + m.Host + " to " + to.Host
		}
		dials = append(dials, d)
	}
	return dials
}

// overNetwork connects one task on each machine of a network to one on the next machine.
func (s ProofSide) overNetwork(c Check) (dials []ProofDial) {
	type member struct {
		ProofMachine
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
		dials = append(dials, ProofDial{
			MigrateDial: api.MigrateDial{Service: from.service, To: netip.AddrPortFrom(to.addr, closedPort)},
			Prober:      from.Prober, Where: "from " + from.Host + " to " + to.Host,
		})
	}
	return dials
}

// addressOn returns the address of one of the tasks on a network, or the zero address.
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
