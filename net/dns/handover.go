// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
)

// Names are all networks that a Resolver knows, by ID, and the stacks.
type Names struct {
	Swarm, Local map[string]*Network
	Stacks       map[string]Stack `json:",omitempty"`
}

// Names returns the current names. They must not be changed.
func (r *Resolver) Names() Names {
	networks := func(indexed map[string]indexedNetwork) map[string]*Network {
		out := make(map[string]*Network, len(indexed))
		for id, n := range indexed {
			out[id] = n.from
		}
		return out
	}
	s := r.state.Load()
	return Names{Swarm: networks(s.networks), Local: networks(s.local), Stacks: s.stacks}
}

// Handover is what another process needs, beside the sockets, to serve a container.
type Handover struct {
	Client *Client
	// Device and Inode identify the network namespace of the sockets.
	Device, Inode uint64
}

// Server is a container's name server. Two values are equal if nothing of it has changed.
type Server struct {
	Handover
	UDP, TCP syscall.Conn
}

// Servers returns the open name servers, by container. Their sockets may be closed at any time.
func (r *Resolver) Servers() map[string]Server {
	all := map[string]Server{}
	for _, s := range r.opened() {
		s.mu.Lock()
		if k := s.sockets; k != nil && !s.closed {
			all[s.id] = Server{Handover{s.client.Load(), k.namespace.device, k.namespace.inode}, k.udp, k.tcp}
		}
		s.mu.Unlock()
	}
	return all
}

// Adopt serves a container on copies of the sockets of another process. It does nothing if
// the container has ended, or its queries are led to another port by now.
func (r *Resolver) Adopt(h Handover, udp, tcp *os.File) error {
	if h.Client == nil {
		return errors.New("adopt name server: no container")
	}
	if err := h.Client.check(); err != nil {
		return err
	}
	ns := namespace{h.Device, h.Inode}
	if now, _ := identify(h.Client.Namespace); now != ns {
		return nil
	}
	k, err := socketsOf(udp, tcp)
	if err != nil {
		return fmt.Errorf("adopt name server of %s: %w", h.Client.ID, err)
	}
	s := r.server(h.Client.ID)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.sockets != nil || k.port != portDNS && k.port != ports(r.cfg.RunDir).load(s.id) {
		k.close()
		return nil
	}
	k.server, k.namespace = s, ns
	s.client.Store(h.Client.clone())
	s.sockets = k
	r.serve(k)
	return nil
}

func socketsOf(udp, tcp *os.File) (*sockets, error) {
	packets, err := net.FilePacketConn(udp)
	if err != nil {
		return nil, err
	}
	streams, err := net.FileListener(tcp)
	if err != nil {
		return nil, errors.Join(err, packets.Close())
	}
	k := &sockets{connections: make(chan struct{}, maxConnections), inFlight: make(chan struct{}, maxInFlightEach)}
	k.udp, _ = packets.(*net.UDPConn)
	k.tcp, _ = streams.(*net.TCPListener)
	if k.udp == nil || k.tcp == nil {
		return nil, errors.Join(errors.New("expected UDP and TCP sockets"), packets.Close(), streams.Close())
	}
	k.port = k.udp.LocalAddr().(*net.UDPAddr).AddrPort().Port()
	return k, nil
}
