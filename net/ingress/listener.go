// SPDX-License-Identifier: Apache-2.0

package ingress

// The routing mesh delivers a published port to a container's address on the ingress network. A program that listens
// only at the address of its host name, which is on another network, would refuse those connections. Such a socket is
// called a listener here.
//
// NAT rules inside the container therefore change the destination to the listener's address. Traffic takes two ways:
//
//   - Clients of a published port arrive at a wire port (see WirePort), which is always translated to the program's own
//     port. [destination] makes that translation choose the listener's address, too.
//   - The HTTP proxy and the node's checks connect to the program's own port, which otherwise needs no translation.
//     [toListeners] adds one.
//
// A policy routing rule sends the listener's replies back into the mesh. That rule is also the only record of the
// listener: it lasts as long as the container's namespace, and any process that repairs the namespace finds it.

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/nft"
)

// listenerPriority is the priority of the routing rules for the replies of listeners.
const listenerPriority = rulePriority - 1

// LeadTo redirects a container's port in the mesh to a socket that is bound to another address of that container.
// namespace is any path of its network namespace. LeadTo is idempotent.
func (m *Mesh) LeadTo(ctx context.Context, namespace string, udp bool, socket netip.AddrPort) error {
	l := link.Listener{Protocol: unix.IPPROTO_TCP, AddrPort: socket}
	if udp {
		l.Protocol = unix.IPPROTO_UDP
	}
	inode, err := inodeOf(namespace)
	if err == nil {
		err = link.Within(namespace, func() error { return link.RouteReplies(l, routeTable, listenerPriority) })
	}
	if err != nil {
		return fmt.Errorf("forward routing mesh traffic to %s: %w", socket, err)
	}
	// A repair of the container reads the new routing rule, and adds the translation for it.
	m.mu.Lock()
	containers := slices.Collect(maps.Values(m.containers))
	m.mu.Unlock()
	for _, c := range containers {
		if c.inode != inode {
			continue
		}
		if _, _, err := c.repair(ctx); err != nil {
			return fmt.Errorf("forward routing mesh traffic to %s: %w", socket, err)
		}
	}
	return nil
}

// destination returns where a port's connections go: to its listener, or else to the container's
// address on the ingress network.
func destination(c Container, p ContainerPort, listeners []link.Listener) []nft.Target {
	to := nft.Target{Address: c.Address.Addr(), Port: p.Target}
	protocol := p.nodePort().Number()
	for _, l := range listeners {
		if l.Protocol == protocol && l.Port() == p.Target {
			to.Address = l.Addr()
		}
	}
	return []nft.Target{to}
}

// toListeners returns the rules that translate packets to the listeners' addresses, if they are sent to a listener's own
// port at the container's ingress address. senders is the beginning of each rule, and selects whose packets these are.
func toListeners(c Container, senders nft.Rule, listeners []link.Listener) (rules []nft.Rule) {
	r := senders.To(netip.PrefixFrom(c.Address.Addr(), 32))
	for _, l := range listeners {
		rules = append(rules, r.Proto(l.Protocol).DestinationPort(l.Port()).Translate([]nft.Target{{Address: l.Addr(), Port: l.Port()}}))
	}
	return rules
}

// fromListeners returns the rules that exempt the listeners' replies from the rewriting of source addresses that follows
// in their chain. Connection tracking already reverses their translation.
func fromListeners(listeners []link.Listener) (rules []nft.Rule) {
	for _, l := range listeners {
		rules = append(rules, nft.Rule{}.From(netip.PrefixFrom(l.Addr(), 32)).Proto(l.Protocol).SourcePort(l.Port()).Accept())
	}
	return rules
}
