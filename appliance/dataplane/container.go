package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"skep/appliance/wire"
	"skep/net/balance"
	"skep/net/dns"
	"skep/net/endpoint"
	"skep/net/ingress"
)

// attachedContainer is a container that is [followed], or one that waits for its networks.
type attachedContainer struct {
	endpoint endpoint.Endpoint // is not changed

	// mu is held while something in the container's namespace is changed.
	mu         sync.Mutex
	attachment endpoint.Attachment // guarded by mu, as all below; what net/attach made
	// up is set while the container's namespace and devices exist. Then it follows
	// plans.
	up bool
	// devicesChecked is set once this process has compared the devices with the
	// endpoint.
	devicesChecked bool
	// balancer is nil until a network of the container has services. balancedFor are
	// the networks whose services it was last given.
	balancer    Balancer
	balancedFor []*localNetwork
	// meshPorts are the ports that the container joined the routing mesh with, nil if
	// it has not joined.
	meshPorts []wire.MeshPort
	// hasDNS is set if the container has a name server.
	hasDNS bool
}

// follow applies a plan to the container's balancer and to its published ports.
func (c *attachedContainer) follow(ctx context.Context, cfg *Config, d *desired) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.up {
		return nil
	}
	return c.followLocked(ctx, cfg, d)
}

func (c *attachedContainer) followLocked(ctx context.Context, cfg *Config, d *desired) error {
	if missing, _ := d.missingFor(c.endpoint); !c.devicesChecked && missing == "" {
		// An earlier process may have died while it changed the devices.
		if err := c.attachDevices(ctx, cfg); err != nil {
			return err
		}
	}
	return errors.Join(c.balance(ctx, cfg, d), c.joinMesh(ctx, cfg, d))
}

func (c *attachedContainer) balance(ctx context.Context, cfg *Config, d *desired) (err error) {
	var places []*localNetwork
	var services []balance.Service
	for _, o := range c.endpoint.Overlays {
		if n := d.network(o.Network); n != nil && !o.Ingress {
			places = append(places, n)
			services = append(services, n.services...)
		}
	}
	if c.balancer != nil && slices.Equal(places, c.balancedFor) || c.balancer == nil && len(places) == 0 {
		return nil
	}
	if c.balancer == nil {
		if c.balancer, err = cfg.Balance(ctx, c.attachment.Namespace); err != nil {
			c.balancer = nil
			return fmt.Errorf("open balancer: %w", err)
		}
	}
	if err := c.balancer.Set(ctx, services); err != nil {
		c.balancedFor = nil
		return fmt.Errorf("balance services: %w", err)
	}
	c.balancedFor = places
	return nil
}

// joinMesh sets up the container's namespace for the routing mesh, if its service
// publishes ports there.
func (c *attachedContainer) joinMesh(ctx context.Context, cfg *Config, d *desired) error {
	o, ok := meshEndpoint(c.endpoint)
	n := d.network(o.Network)
	if !ok || n == nil {
		return nil
	}
	e, ok := n.spec.Endpoints[o.Task]
	if !ok || c.meshPorts != nil && slices.Equal(c.meshPorts, e.Ports) {
		return nil
	}
	side, err := meshContainer(n.spec, o, e.Ports)
	if err != nil {
		return err
	}
	side.Namespace, side.Interface = c.attachment.Namespace, deviceName(c.endpoint, o.Network)
	if err := cfg.Mesh.Join(ctx, side); err != nil {
		return fmt.Errorf("join routing mesh: %w", err)
	}
	c.meshPorts = slices.Concat([]wire.MeshPort{}, e.Ports)
	return nil
}

// meshEndpoint returns the endpoint's entry for the ingress network.
func meshEndpoint(e endpoint.Endpoint) (endpoint.Overlay, bool) {
	i := slices.IndexFunc(e.Overlays, func(o endpoint.Overlay) bool { return o.Ingress })
	if i < 0 {
		return endpoint.Overlay{}, false
	}
	return e.Overlays[i], true
}

// meshContainer returns the configuration of the task for the routing mesh, but for
// the namespace and the device.
func meshContainer(n *wire.NetworkMembers, o endpoint.Overlay, ports []wire.MeshPort) (ingress.Container, error) {
	for _, s := range n.Subnets {
		for _, a := range o.Addresses {
			if !a.Addr().Is4() || !s.Prefix.Contains(a.Addr()) {
				continue
			}
			side := ingress.Container{Address: a, Subnet: s.Prefix, Gateway: s.Gateway}
			for _, p := range ports {
				side.Ports = append(side.Ports, ingress.ContainerPort{Protocol: p.Protocol, Target: p.Target, Index: p.Index})
			}
			return side, nil
		}
	}
	return ingress.Container{}, fmt.Errorf("join routing mesh: none of %v is an address of %s", o.Addresses, n.Name)
}

// openDNS gives the container a name server, if it needs one and has none.
func (c *attachedContainer) openDNS(ctx context.Context, cfg *Config) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.up {
		return nil
	}
	return c.openDNSLocked(ctx, cfg)
}

func (c *attachedContainer) openDNSLocked(ctx context.Context, cfg *Config) error {
	if c.hasDNS || !needsDNS(c.endpoint) {
		return nil
	}
	if err := cfg.DNS.Open(ctx, dnsClient(c.endpoint, c.attachment.Namespace, cfg.Search())); err != nil {
		return fmt.Errorf("open name server: %w", err)
	}
	c.hasDNS = true
	return nil
}

// needsDNS reports whether the endpoint is on a network whose endpoints have names.
func needsDNS(e endpoint.Endpoint) bool {
	return e.OnUserDefined() || slices.ContainsFunc(e.Overlays, hasNames)
}

func hasNames(o endpoint.Overlay) bool { return !o.Ingress }

// followed reports whether an endpoint needs more than net/attach gives it: networks of
// the swarm, or a name server.
func followed(e endpoint.Endpoint) bool { return len(e.Overlays) > 0 || needsDNS(e) }

// dnsClient returns the endpoint's configuration for net/dns.
func dnsClient(e endpoint.Endpoint, namespace string, search []string) dns.Client {
	c := dns.Client{ID: e.ID, Namespace: namespace, Internal: e.Internal || e.Network == endpoint.OnlyLocals, Search: search, Service: e.Service}
	for _, l := range e.Locals {
		c.Networks, c.Internal = append(c.Networks, l.Network), c.Internal && l.Internal
	}
	for _, o := range e.Overlays {
		if !o.Ingress {
			c.Networks = append(c.Networks, o.Network)
		}
	}
	if e.DNS != nil {
		c.Links = e.DNS.Links
		if len(e.Overlays) == 0 && len(e.DNS.Nameservers) > 0 {
			c.Internal = false // they are queried from the container, and may be on its network
		}
		if len(e.DNS.Search) > 0 {
			c.Search = e.DNS.Search
		}
		for _, a := range e.DNS.Nameservers {
			c.Upstreams = append(c.Upstreams, netip.AddrPortFrom(a, 53))
		}
	}
	return c
}

func (c *attachedContainer) check(ctx context.Context) (repaired int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.up || c.balancer == nil {
		return 0, nil
	}
	return c.balancer.Check(ctx)
}
