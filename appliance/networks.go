package appliance

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skep/appliance/dataplane"
	"skep/appliance/keeper"
	"skep/appliance/nodefile/convert"
	"skep/net/attach"
	"skep/net/balance"
	"skep/net/dns"
	"skep/net/echo"
	"skep/net/ingress"
	"skep/net/ipsec"
	"skep/net/kernel"
	"skep/net/link"
	"skep/net/modules"
	"skep/net/overlay"
	"skep/net/presence"
)

// network has the parts of the node's own networks and of the swarm's.
type network struct {
	own     *attach.Attach
	overlay *overlay.Overlay
	mesh    *ingress.Mesh
	names   *dns.Resolver
	// kernel calls [node.prepareSwarmKernel] once; prepared is set after that.
	kernel   func() dataplane.Kernel
	prepared atomic.Bool
	ipsec    *ipsec.ESP // nil before that, and if the kernel cannot encrypt
	// plane joins the other parts. Containers connect to networks through it.
	plane *dataplane.Plane
	lacks []string // what the kernel lacks
	// suspects tells the plane which nodes are lost.
	suspects *presence.Filter
	keeper   *keeper.Link
}

// prepareKernel loads the kernel modules that containers and their networks need, and
// logs what is missing.
func (n *node) prepareKernel(ctx context.Context) error {
	// An error does not matter: the file system may be built in.
	_ = modules.Load("overlay")
	n.network.lacks = n.logLacks(ctx, kernel.Prepare(ctx))
	n.network.kernel = sync.OnceValue(func() dataplane.Kernel { return n.prepareSwarmKernel(context.WithoutCancel(ctx)) })
	return nil
}

// prepareSwarmKernel does the same for the swarm's networks. The API does not wait for it.
func (n *node) prepareSwarmKernel(ctx context.Context) (k dataplane.Kernel) {
	p := &n.network
	defer p.prepared.Store(true)
	k.Lacks = slices.Concat(p.lacks, n.logLacks(ctx, kernel.PrepareSwarm(ctx)))
	if k.NoESP = ipsec.Probe(); k.NoESP != nil {
		return k
	}
	p.ipsec, k.NoESP = ipsec.Open(ipsec.Config{
		Scope: n.dir.Scope(), File: n.dir.Join("run", "tunnels"), Lost: n.membership.Refresh, Logger: n.logger.With("part", "network"),
	})
	if k.NoESP != nil {
		k.Lacks = append(k.Lacks, "there are no encrypted networks: "+k.NoESP.Error())
		return k
	}
	k.ESP = p.ipsec
	return k
}

func (n *node) logLacks(ctx context.Context, lacks []kernel.Lack) (lines []string) {
	for _, l := range lacks {
		n.logger.WarnContext(ctx, "found a part of the kernel missing", "part", l.Part, "err", l.Err, "without", l.Without)
		lines = append(lines, l.String())
	}
	return lines
}

func (n *node) openNetworks(ctx context.Context) (err error) {
	logger := n.logger.With("part", "network")
	n.network.keeper = n.newKeeperLink()
	n.network.names = dns.New(dns.Config{RunDir: n.dir.Join("run"), Changed: n.network.keeper.NamesChanged, Logger: logger})
	n.network.own, err = attach.Open(ctx, attach.Config{
		Dir:     n.dir.Join("network"),
		RunDir:  n.dir.Join("run"),
		Scope:   n.dir.Scope(),
		Subnet:  n.cfg.Containers.Subnet,
		Ranges:  convert.BridgeRanges(n.cfg.Containers.AddressPools),
		Name:    func(id string) string { return n.containerName(ctx, id) },
		Names:   n.network.names.SetLocal,
		Publish: n.journal.Publish,
		Logger:  logger,
	})
	if err != nil {
		return err
	}
	n.noteFlaw(ctx, "containers.subnet", n.network.own.Bridge().Refused)
	if err := n.openSwarmNetworks(ctx, logger); err != nil {
		return err
	}
	c := dataplane.Config{
		NodeID:  n.membership.NodeID,
		Attach:  n.network.own,
		Overlay: n.network.overlay,
		Mesh:    n.network.mesh,
		DNS:     n.network.names,
		Balance: func(ctx context.Context, path string) (dataplane.Balancer, error) {
			return balance.Open(ctx, balance.Config{Namespace: path, Table: "skep-vip", Logger: logger})
		},
		Kernel:    n.network.kernel,
		Mode:      balance.Probe,
		Echo:      echo.Ping,
		Lookup:    dns.Lookup,
		MTU:       deviceMTU,
		Search:    searchDomains,
		PortTaken: link.UDPPortTaken,
		Acked:     n.membership.NetworksApplied,
		Logger:    logger,
	}
	n.network.plane = dataplane.New(c)
	return nil
}

// openSwarmNetworks opens the parts of the swarm's networks, which find what an earlier
// process made.
func (n *node) openSwarmNetworks(ctx context.Context, logger *slog.Logger) (err error) {
	p := &n.network
	p.overlay, err = overlay.Open(ctx, overlay.Config{RunDir: n.dir.Join("run"), Scope: n.dir.Scope(), Logger: logger})
	if err != nil {
		return err
	}
	bridge := p.own.Bridge()
	p.mesh, err = ingress.OpenMesh(ctx, ingress.Config{
		Scope: n.dir.Scope(), Bridge: bridge.Name, BridgeSubnet: bridge.Subnet, BridgeGateway: bridge.Gateway,
		Sandbox: bridge.Sandbox, Logger: logger,
	})
	return err
}

// run returns the parts of the network that run until ctx ends.
func (p *network) run() []part {
	return []part{
		{"networks", p.own.Run},
		{"names", p.names.Run},
		{"data plane", p.plane.Run},
		{"reach", p.plane.WatchReach},
		{"suspects", p.suspects.Run},
		{"keeper", p.keeper.Run},
	}
}

// destroy removes all networks from the kernel. No container is left.
func (p *network) destroy(ctx context.Context) error {
	err := errors.Join(p.keeper.EndEarlier(), p.mesh.Destroy(ctx), p.overlay.Destroy(ctx))
	if p.kernel().ESP != nil {
		err = errors.Join(err, p.ipsec.Destroy(ctx))
	}
	return errors.Join(err, p.own.Destroy(ctx))
}

// close closes the parts. The networks stay in the kernel.
func (p *network) close() (err error) {
	if p.ipsec != nil {
		p.ipsec.Close()
	}
	if p.mesh != nil {
		err = errors.Join(err, p.mesh.Close())
	}
	if p.overlay != nil {
		err = errors.Join(err, p.overlay.Close())
	}
	if p.own != nil {
		err = errors.Join(err, p.own.Close())
	}
	return err
}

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
	b, err := os.ReadFile("/etc/resolv.conf")
	if err != nil {
		return nil
	}
	var domains []string
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "search" {
			domains = f[1:]
		}
	}
	return domains
}
