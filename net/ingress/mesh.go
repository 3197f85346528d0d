// SPDX-License-Identifier: Apache-2.0

// Package ingress implements the routing mesh on one node. Every node accepts connections to the published ports of all
// services and sends them to tasks on any node. The tasks see the client's address.
//
// Pure functions make the configuration (plan.go, containerplan.go and state.go), and
// [Mesh] applies it. Ports that only one node publishes are in net/publish.
//
// # The path of a connection
//
//   - The node translates the destination to its router, which is in the namespace of
//     the ingress network: node0 leads to the node's bridge, and br0 to the network.
//   - The router's balancer chooses a task, and sends the connection to a wire port of
//     the task. The number of the wire port names the task's port and the router's
//     slot (see slots.go).
//   - The task's namespace redirects the wire port to the port that the task listens on.
//   - A routing rule for the task's ingress address sends the replies to a gateway
//     whose MAC no device has. The bridge replaces this MAC by that of the router
//     which the wire port names. So a reply passes the router that translated the
//     request, on whichever node, and a node needs one entry for each other node.
//
// Later fragments have no port, so the bridge remembers for two seconds where the
// first fragment went. An ICMP error follows the port of the packet that it is about.
//
// # Addresses
//
// A client's address may be ambiguous on other nodes: 127.0.0.0/8, or a container on the bridge. Such clients get the
// router's own address, which is link-local, and replies to it are routed back by the address. The same applies to
// services with source=snat, and to a task's ports from the 41st on, which have no wire port. The latter is logged.
//
// Each published port has wire ports of its own, even if two of them have the same
// target: IPVS distinguishes connections by client and backend, and a client may use
// one source port for both. With source=snat and IPVS they can still collide. If two
// nodes send a task connections with the same client address and port, the kernel
// changes the port of the second one.
//
// A container can be reached at its ingress address by routers only, and only at
// published ports. A router forwards only what its balancer has translated, and
// replies.
//
// # Cost
//
// New connections per second on two cores: 7300 without the mesh; to a task on the
// same node 6000 with the router's address and 5300 with the client's; to a task on
// another node 5200 and 4550. The throughput of one connection is 0.9 to 1.0 of that
// without the mesh.
package ingress

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"sync"

	"skep/net/balance"
	"skep/net/link"
	"skep/net/nft"
	"skep/net/publish"
)

// Config configures a Mesh.
type Config struct {
	// Scope distinguishes the nodes of one machine: six hexadecimal digits.
	Scope string
	// Bridge is the device of the node's own network. On it, Sandbox is the router's
	// address and BridgeGateway the node's.
	Bridge        string
	BridgeSubnet  netip.Prefix
	BridgeGateway netip.Addr
	Sandbox       netip.Addr
	// Ports reserves the published ports. It may be shared; the default is one of the
	// mesh's own.
	Ports  *publish.Ports
	Mode   balance.Mode
	Logger *slog.Logger
}

// Mesh is a node's part of the routing mesh. It may be used by several goroutines. Its
// methods act in the network namespace of the thread that opened it, and must be
// called there.
type Mesh struct {
	config Config
	log    *slog.Logger
	link   *link.Conn
	filter *nft.Conn
	// lock guards the fields below it. It holds a value while it is taken.
	lock chan struct{}
	// state is the last one that was set, and routing what was made of it.
	state   State
	routing routing
	// node is the table in the node's namespace, and relays the one for IPv6.
	node, relays table
	// published are the ports that the kernel leads to the router, and reserved those
	// that no other program can bind.
	published map[publish.NodePort]bool
	reserved  map[publish.NodePort]bool
	router    *router // nil while the node has no ingress network
	// removed is set if nothing of the mesh is in the kernel, not even of an earlier
	// process.
	removed bool

	mu         sync.Mutex
	containers map[string]*attachedContainer // guarded by mu; by namespace
	reported   routing                       // guarded by mu; the problems at the last Set or Check
}

// OpenMesh opens the mesh. What an earlier process set works on, and [Mesh.Set]
// changes only the differences.
func OpenMesh(_ context.Context, c Config) (*Mesh, error) {
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("open routing mesh: %w", err)
	}
	if c.Ports == nil {
		c.Ports = publish.NewPorts()
	}
	m := &Mesh{
		config: c, log: c.Logger, lock: make(chan struct{}, 1),
		reserved: map[publish.NodePort]bool{}, containers: map[string]*attachedContainer{},
	}
	if err := m.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open routing mesh: %w", err), m.Close())
	}
	return m, nil
}

func (c Config) check() error {
	switch {
	case !regexp.MustCompile(`^[0-9a-f]{6}$`).MatchString(c.Scope):
		return fmt.Errorf("scope %q: not six hexadecimal digits", c.Scope)
	case c.Bridge == "":
		return errors.New("the bridge is missing")
	case !c.BridgeSubnet.Addr().Is4() || !c.BridgeSubnet.Contains(c.Sandbox) || !c.BridgeSubnet.Contains(c.BridgeGateway):
		return fmt.Errorf("routing mesh address %s and gateway %s: not in the bridge's subnet %s", c.Sandbox, c.BridgeGateway, c.BridgeSubnet)
	}
	return nil
}

func (m *Mesh) open() (err error) {
	if m.link, err = link.Open(); err != nil {
		return err
	}
	if m.filter, err = nft.Open(); err != nil {
		return err
	}
	left, _, err := m.filter.Read(nft.IPv4, planNode(m.config, nil).Name)
	if err != nil {
		return err
	}
	m.published = publishedPorts(left)
	return nil
}

// publishedPorts returns the ports in the node's table.
func publishedPorts(node nft.Table) map[publish.NodePort]bool {
	out := map[publish.NodePort]bool{}
	for _, s := range node.Maps {
		if s.Name == publish.NodesSet {
			continue
		}
		for _, e := range s.Elements {
			out[publish.PortOfKey(e.Key)] = true
		}
	}
	return out
}

// Close ends the reservations of ports and leaves the kernel as it is.
func (m *Mesh) Close() error {
	for l := range m.reserved {
		m.config.Ports.Release(portSpec(l))
	}
	clear(m.reserved)
	if m.link != nil {
		m.link.Close()
	}
	var errs []error
	if m.filter != nil {
		errs = append(errs, m.filter.Close())
	}
	if m.router != nil && m.router.balancer != nil {
		errs = append(errs, m.router.balancer.Close())
	}
	return errors.Join(errs...)
}

// Destroy removes the mesh from the node. The tables in containers' namespaces end
// with these, and so does what an earlier process left in the ingress network's
// namespace, if there was no Set since.
func (m *Mesh) Destroy(ctx context.Context) error { return m.Set(ctx, State{}) }

// Conflicts returns the ports that this node could not publish or could not reserve,
// in order.
func (m *Mesh) Conflicts() []Conflict {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.reported.conflicts)
}

// uplinkPeer returns the name of the device on the node's bridge that leads to the
// router.
func (m *Mesh) uplinkPeer() string { return "skm" + m.config.Scope }

func (m *Mesh) acquire(ctx context.Context) error {
	select {
	case m.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (m *Mesh) release() { <-m.lock }
