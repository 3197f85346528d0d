package appliance

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/moby/moby/api/types/events"

	"skep/admin/config"
	"skep/appliance/datadir"
	"skep/appliance/dataplane"
	"skep/appliance/keeper"
	"skep/appliance/membership"
	"skep/appliance/nodeapi"
	"skep/appliance/nodefile"
	"skep/appliance/nodefile/apply"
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

// netStackConfig has what the networks need of the node.
type netStackConfig struct {
	Dir *datadir.Dir
	// Containers is the node file's section.
	Containers config.Containers
	Membership *membership.Membership
	Keeper     *keeper.Link
	InSwarm    func() bool
	// OwnsLink reports whether the node has made a device.
	OwnsLink func(name string) bool
	// ContainerName returns "" for a container that is not known.
	ContainerName func(ctx context.Context, id string) string
	Publish       func(events.Message)
	Flaws         *nodefile.Flaws
	Logger        *slog.Logger
}

// netStack has the parts of the node's own networks and of the swarm's. [netStack.Prepare] comes
// first, then [netStack.Open]. Close works at any time.
type netStack struct {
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

	cfg     netStackConfig
	overlay *overlay.Overlay
	mesh    *ingress.Mesh
	ipsec   *ipsec.ESP // nil before Kernel is called, and if the kernel cannot encrypt
	lacks   []string   // what the kernel lacks
}

// Prepare loads the kernel modules that containers and their networks need, and
// logs what is missing.
func (p *netStack) Prepare(ctx context.Context, c netStackConfig) {
	p.cfg = c
	p.Floating = p.newHolder()
	// An error does not matter: the file system may be built in.
	_ = modules.Load("overlay")
	p.lacks = p.logLacks(ctx, kernel.Prepare(ctx))
	p.Kernel = sync.OnceValue(func() dataplane.Kernel { return p.prepareSwarmKernel(context.WithoutCancel(ctx)) })
}

// prepareSwarmKernel does the same for the swarm's networks. The API does not wait for it.
func (p *netStack) prepareSwarmKernel(ctx context.Context) (k dataplane.Kernel) {
	defer p.Prepared.Store(true)
	k.Lacks = slices.Concat(p.lacks, p.logLacks(ctx, kernel.PrepareSwarm(ctx)))
	if k.NoESP = ipsec.Probe(); k.NoESP != nil {
		return k
	}
	p.ipsec, k.NoESP = ipsec.Open(ipsec.Config{
		Scope: p.cfg.Dir.Scope(), File: p.cfg.Dir.Join("run", "tunnels"), Lost: p.cfg.Membership.Refresh, Logger: p.cfg.Logger.With("part", "network"),
	})
	if k.NoESP != nil {
		k.Lacks = append(k.Lacks, "encrypted networks are not available: "+k.NoESP.Error())
		return k
	}
	k.ESP = p.ipsec
	return k
}

func (p *netStack) logLacks(ctx context.Context, lacks []kernel.Lack) (lines []string) {
	for _, l := range lacks {
		p.cfg.Logger.WarnContext(ctx, "a kernel feature is missing", "part", l.Part, "err", l.Err, "without", l.Without)
		lines = append(lines, l.String())
	}
	return lines
}

// Open opens the parts. They find what an earlier process has left in the kernel.
func (p *netStack) Open(ctx context.Context) (err error) {
	logger := p.cfg.Logger.With("part", "network")
	p.Keeper = p.cfg.Keeper
	p.Proxy = proxyhost.New(p.cfg.Dir, p.cfg.Logger.With("part", "proxy"))
	p.Names = dns.New(dns.Config{RunDir: p.cfg.Dir.Join("run"), Changed: p.Keeper.NamesChanged, Logger: logger})
	p.Own, err = attach.Open(ctx, attach.Config{
		Dir:      p.cfg.Dir.Join("network"),
		RunDir:   p.cfg.Dir.Join("run"),
		Scope:    p.cfg.Dir.Scope(),
		Subnet:   p.cfg.Containers.Subnet,
		Ranges:   apply.BridgeRanges(p.cfg.Containers.AddressPools),
		Name:     func(id string) string { return p.cfg.ContainerName(ctx, id) },
		Names:    p.Names.SetLocal,
		Publish:  p.cfg.Publish,
		OnlyIPv6: onlyIPv6,
		Confined: p.cfg.Membership.Rehearsal,
		Logger:   logger,
	})
	if err != nil {
		return err
	}
	p.cfg.Flaws.Note(ctx, "containers.subnet", p.Own.Bridge().Refused)
	if err := p.openSwarmNetworks(ctx, logger); err != nil {
		return err
	}
	p.Plane = dataplane.New(dataplane.Config{
		NodeID:  p.cfg.Membership.NodeID,
		Attach:  p.Own,
		Overlay: p.overlay,
		Guard:   p.Own.GuardOverlays,
		Tunnel:  p.Tunnel,
		Detours: p.cfg.Membership.Detours,
		Mesh:    p.mesh,
		DNS:     p.Names,
		Balance: func(ctx context.Context, path string) (dataplane.Balancer, error) {
			return balance.Open(ctx, balance.Config{Namespace: path, Table: "skep-vip", Logger: logger})
		},
		ContainerName: func(id string) string { return p.cfg.ContainerName(ctx, id) },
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
		Acked:         p.cfg.Membership.NetworksApplied,
		HasSession:    p.cfg.Membership.HasSession,
		Logger:        logger,
	})
	return nil
}

// openSwarmNetworks opens the parts of the swarm's networks, which find what an earlier
// process made.
func (p *netStack) openSwarmNetworks(ctx context.Context, logger *slog.Logger) (err error) {
	p.Tunnel = wireguard.New(wireguard.Config{
		Namespace: tunnelOf(p.cfg.Dir), Scope: p.cfg.Dir.Scope(), Key: p.cfg.Membership.TunnelKey, Logger: logger,
		Detach: func(pid int) error { return procs.MoveToShims(p.cfg.Dir.Cgroup(), pid) },
	})
	p.overlay, err = overlay.Open(ctx, overlay.Config{RunDir: p.cfg.Dir.Join("run"), Scope: p.cfg.Dir.Scope(), Logger: logger})
	if err != nil {
		return err
	}
	bridge := p.Own.Bridge()
	p.mesh, err = ingress.OpenMesh(ctx, ingress.Config{
		Scope: p.cfg.Dir.Scope(), Bridge: bridge.Name, BridgeSubnet: bridge.Subnet, BridgeGateway: bridge.Gateway,
		Sandbox: bridge.Sandbox, Logger: logger,
	})
	return err
}

// Destroy removes all networks from the kernel. No container is left.
func (p *netStack) Destroy(ctx context.Context) error {
	err := errors.Join(p.Keeper.EndEarlier(), p.Proxy.Destroy(), p.mesh.Destroy(ctx), p.overlay.Destroy(ctx), p.Tunnel.Destroy(ctx))
	if p.Kernel().ESP != nil {
		err = errors.Join(err, p.ipsec.Destroy(ctx))
	}
	return errors.Join(err, p.Floating.Destroy(), p.Own.Destroy(ctx))
}

// Close closes the parts. The networks stay in the kernel.
func (p *netStack) Close() (err error) {
	if p.ipsec != nil {
		p.ipsec.Close()
	}
	if p.mesh != nil {
		err = errors.Join(err, p.mesh.Close())
	}
	if p.overlay != nil {
		err = errors.Join(err, p.overlay.Close())
	}
	if p.Own != nil {
		err = errors.Join(err, p.Own.Close())
	}
	return err
}

func tunnelOf(dir *datadir.Dir) link.Tunnel { return link.TunnelIn(dir.Join("run")) }

// deviceMTU returns the MTU of the device that has the address, or Ethernet's.
func deviceMTU(a netip.Addr) int {
	const ethernet = 1500
	devices, err := link.Interfaces()
	if err != nil {
		return ethernet
	}
	for _, d := range devices {
		if slices.Contains(d.Addresses, a.Unmap()) {
			return d.MTU
		}
	}
	return ethernet
}

// searchDomains returns the search domains of the node's resolv.conf.
func searchDomains() []string {
	_, domains := nodeapi.Resolver()
	return domains
}

// TakeOverNames continues the name servers that the keeper of an earlier process has.
func (p *netStack) TakeOverNames(ctx context.Context) error {
	if err := p.Keeper.TakeOver(); err != nil {
		// The name servers get new sockets.
		p.cfg.Logger.WarnContext(ctx, "could not take over the containers' DNS sockets from the keeper process", "err", err)
	}
	return nil
}

// offline returns the bridge networks whose containers have only IPv4, if the machine has only IPv6.
func (p *netStack) offline() []string {
	if !onlyIPv6() {
		return nil
	}
	return p.Own.WithoutIPv6()
}
