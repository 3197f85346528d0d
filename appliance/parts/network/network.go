// Package network is the part of a node that opens its own networks and the swarm's, and connects them to its data plane.
package network

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"skep/admin/engine/eventlog"
	"skep/appliance/dataplane"
	"skep/appliance/keeper"
	"skep/appliance/nodeapi"
	"skep/appliance/nodefile/apply"
	"skep/appliance/parts"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/appliance/proxyhost"
	"skep/exec/containers/procs"
	"skep/net/attach"
	"skep/net/balance"
	"skep/net/dns"
	"skep/net/echo"
	"skep/net/floating"
	"skep/net/gossip"
	"skep/net/ingress"
	"skep/net/ipsec"
	"skep/net/kernel"
	"skep/net/link"
	"skep/net/modules"
	"skep/net/overlay"
	"skep/net/presence"
	"skep/net/wireguard"
)

// Network has the parts of the node's own networks and of the swarm's. [Network.Prepare] comes
// first, then [Network.Open]. Close works at any time.
type Network struct {
	Own   *attach.Attach
	Names *dns.Resolver
	// Floating holds the node's floating addresses.
	Floating *floating.Holder
	// Plane joins the other parts. Containers connect to networks through it.
	Plane  *dataplane.Plane
	Keeper *keeper.Link
	Proxy  *proxyhost.Host
	Tunnel *wireguard.Tunnel
	Gossip *gossip.Gossip
	// Suspects tells the data plane which nodes are lost.
	Suspects *presence.Filter
	// Kernel prepares the kernel for the swarm's networks, once. Prepared is set after that.
	Kernel   func() dataplane.Kernel
	Prepared atomic.Bool

	// ContainerName is set by the part that runs containers. It returns "" for one that is not known.
	ContainerName func(ctx context.Context, id string) string

	machine *machine.Machine
	member  *member.Member
	journal *eventlog.Journal
	logger  *slog.Logger
	overlay *overlay.Overlay
	Mesh    *ingress.Mesh
	ipsec   *ipsec.ESP // nil before Kernel is called, and if the kernel cannot encrypt
	lacks   []string   // what the kernel lacks
}

// New returns the networks, of which nothing is open yet.
func New(m *machine.Machine, mb *member.Member, journal *eventlog.Journal, logger *slog.Logger) *Network {
	return &Network{machine: m, member: mb, journal: journal, logger: logger}
}

// Loops returns the loops of the networks, once they and the gossip are open.
func (p *Network) Loops() []parts.Loop {
	return []parts.Loop{
		parts.NewLoop("networks", p.Own.Run),
		parts.NewLoop("names", p.Names.Run),      // DNS for containers
		parts.NewLoop("data plane", p.Plane.Run), // the swarm's networks
		// Restores the nftables rules if another program deletes them.
		parts.NewLoop("packet filter", func(ctx context.Context) error { return p.Own.WatchFlushes(ctx, p.Plane.Flushed) }),
		parts.NewLoop("bridge ports", func(ctx context.Context) error { return p.Own.WatchPorts(ctx, p.Plane.Flushed) }),
		parts.NewLoop("tunnel", p.Tunnel.Run), // WireGuard
		parts.NewLoop("floating addresses", p.Floating.Run),
		// Finds the nodes whose tasks cannot be reached from here.
		parts.NewLoop("reach", func(ctx context.Context) error { return p.Plane.WatchReach(ctx, p.member.RefreshDescription) }),
		parts.NewLoop("suspects", p.Suspects.Run),
		parts.NewLoop("keeper", p.Keeper.Run), // the helper process that outlives this one
		parts.NewLoop("gossip", p.Gossip.Run),
	}
}

// Prepare loads the kernel modules that containers and their networks need, and
// logs what is missing.
func (p *Network) Prepare(ctx context.Context) error {
	p.Floating = p.newHolder()
	// An error does not matter: the file system may be built in.
	_ = modules.Load("overlay")
	p.lacks = p.logLacks(ctx, kernel.Prepare(ctx))
	p.Kernel = sync.OnceValue(func() dataplane.Kernel { return p.prepareSwarmKernel(context.WithoutCancel(ctx)) })
	return nil
}

// prepareSwarmKernel does the same for the swarm's networks. The API does not wait for it.
func (p *Network) prepareSwarmKernel(ctx context.Context) (k dataplane.Kernel) {
	defer p.Prepared.Store(true)
	k.Lacks = slices.Concat(p.lacks, p.logLacks(ctx, kernel.PrepareSwarm(ctx)))
	if k.NoESP = ipsec.Probe(); k.NoESP != nil {
		return k
	}
	p.ipsec, k.NoESP = ipsec.Open(ipsec.Config{
		Scope: p.machine.Dir.Scope(), File: p.machine.Dir.Join("run", "tunnels"), Lost: p.member.Membership.Refresh, Logger: p.logger.With("part", "network"),
	})
	if k.NoESP != nil {
		k.Lacks = append(k.Lacks, "encrypted networks are not available: "+k.NoESP.Error())
		return k
	}
	k.ESP = p.ipsec
	return k
}

func (p *Network) logLacks(ctx context.Context, lacks []kernel.Lack) (lines []string) {
	for _, l := range lacks {
		p.logger.WarnContext(ctx, "a kernel feature is missing", "part", l.Part, "err", l.Err, "without", l.Without)
		lines = append(lines, l.String())
	}
	return lines
}

// Open opens the parts. They find what an earlier process has left in the kernel.
func (p *Network) Open(ctx context.Context) (err error) {
	logger := p.logger.With("part", "network")
	p.Keeper = p.NewKeeperLink()
	p.Proxy = proxyhost.New(p.machine.Dir, p.logger.With("part", "proxy"))
	p.Names = dns.New(dns.Config{RunDir: p.machine.Dir.Join("run"), Changed: p.Keeper.NamesChanged, Logger: logger})
	p.Own, err = attach.Open(ctx, attach.Config{
		Dir:         p.machine.Dir.Join("network"),
		RunDir:      p.machine.Dir.Join("run"),
		Scope:       p.machine.Dir.Scope(),
		Subnet:      p.machine.Config.Containers.Subnet,
		Ranges:      apply.BridgeRanges(p.machine.Config.Containers.AddressPools),
		Name:        func(id string) string { return p.ContainerName(ctx, id) },
		Names:       p.Names.SetLocal,
		Publish:     p.journal.Publish,
		OnlyIPv6:    machine.OnlyIPv6,
		OwnsMachine: p.machine.System != nil,
		Confined:    p.member.Membership.Rehearsal,
		Logger:      logger,
	})
	if err != nil {
		return err
	}
	p.machine.Links.SetBridges(p.Own.HasBridge)
	p.machine.Flaws.Note(ctx, "containers.subnet", p.Own.Bridge().Refused)
	if err := p.openSwarmNetworks(ctx, logger); err != nil {
		return err
	}
	p.Plane = dataplane.New(dataplane.Config{
		NodeID:  p.member.Membership.NodeID,
		Attach:  p.Own,
		Overlay: p.overlay,
		Guard:   p.Own.GuardOverlays,
		Tunnel:  p.Tunnel,
		Detours: p.member.Membership.Detours,
		Mesh:    p.Mesh,
		DNS:     p.Names,
		Balance: func(ctx context.Context, path string) (dataplane.Balancer, error) {
			return balance.Open(ctx, balance.Config{Namespace: path, Table: "skep-vip", Logger: logger})
		},
		ContainerName: func(id string) string { return p.ContainerName(ctx, id) },
		Kernel:        p.Kernel,
		Mode:          balance.Probe,
		Echo:          echo.Ping,
		Lookup:        dns.Lookup,
		MTU:           deviceMTU,
		Search:        searchDomains,
		Addresses:     p.setAddresses,
		PortTaken:     link.UDPPortTaken,
		Proxy:         p.Proxy.Set,
		EarlierProxy:  p.Proxy.Inherited(),
		Acked:         p.member.Membership.NetworksApplied,
		HasSession:    p.member.Membership.HasSession,
		Logger:        logger,
	})
	return nil
}

// openSwarmNetworks opens the parts of the swarm's networks, which find what an earlier
// process made.
func (p *Network) openSwarmNetworks(ctx context.Context, logger *slog.Logger) (err error) {
	p.Tunnel = wireguard.New(wireguard.Config{
		Namespace: p.machine.Tunnel(), Scope: p.machine.Dir.Scope(), Key: p.member.Membership.TunnelKey, Logger: logger,
		Detach: func(pid int) error { return procs.MoveToShims(p.machine.Dir.Cgroup(), pid) },
	})
	p.overlay, err = overlay.Open(ctx, overlay.Config{RunDir: p.machine.Dir.Join("run"), Scope: p.machine.Dir.Scope(), Logger: logger})
	if err != nil {
		return err
	}
	bridge := p.Own.Bridge()
	p.Mesh, err = ingress.OpenMesh(ctx, ingress.Config{
		Scope: p.machine.Dir.Scope(), Bridge: bridge.Name, BridgeSubnet: bridge.Subnet, BridgeGateway: bridge.Gateway,
		Sandbox: bridge.Sandbox, Logger: logger,
	})
	return err
}

// Destroy removes all networks from the kernel. No container is left.
func (p *Network) Destroy(ctx context.Context) error {
	err := errors.Join(p.Keeper.EndEarlier(), p.Proxy.Destroy(), p.Mesh.Destroy(ctx), p.overlay.Destroy(ctx), p.Tunnel.Destroy(ctx))
	if p.Kernel().ESP != nil {
		err = errors.Join(err, p.ipsec.Destroy(ctx))
	}
	return errors.Join(err, p.Floating.Destroy(), p.Own.Destroy(ctx))
}

// Close closes the parts. The networks stay in the kernel.
func (p *Network) Close() (err error) {
	if p.ipsec != nil {
		p.ipsec.Close()
	}
	if p.Mesh != nil {
		err = errors.Join(err, p.Mesh.Close())
	}
	if p.overlay != nil {
		err = errors.Join(err, p.overlay.Close())
	}
	if p.Own != nil {
		err = errors.Join(err, p.Own.Close())
	}
	return err
}

// deviceMTU returns the MTU of the device that has the address, or Ethernet's.
func deviceMTU(a netip.Addr) int {
	const ethernet = 1500
	return cmp.Or(link.MTUAt(a.Unmap()), ethernet)
}

// searchDomains returns the search domains of the node's resolv.conf.
func searchDomains() []string {
	_, domains := nodeapi.Resolver()
	return domains
}

// TakeOverNames continues the name servers that the keeper of an earlier process has.
func (p *Network) TakeOverNames(ctx context.Context) error {
	if err := p.Keeper.TakeOver(); err != nil {
		// The name servers get new sockets.
		p.logger.WarnContext(ctx, "could not take over the containers' DNS sockets from the keeper process", "err", err)
	}
	return nil
}

// Offline returns the bridge networks whose containers have only IPv4, if the machine has only IPv6.
func (p *Network) Offline() []string {
	if !machine.OnlyIPv6() {
		return nil
	}
	return p.Own.WithoutIPv6()
}
