// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/firewall"
	"skep/net/ipam"
	"skep/net/link"
	"skep/net/nft"
	"skep/store/pace"
)

// prober finds a firewall that keeps containers from other machines.
type prober struct {
	registry   *registry
	filter     *filter
	bridge     *defaultBridge
	link       *link.Conn
	scope      scope
	probeTable string
	log        *slog.Logger

	probing   sync.Mutex  // held while probes are sent; locked before the filter and the registry
	lastProbe probeResult // guarded by probing
}

// probeResult is the result of the last probe.
type probeResult struct {
	at         time.Time
	generation uint32    // of the packet filter
	found      *blockage // nil if nothing blocks
}

// probeEvery is how long the result of a probe is valid.
const probeEvery = time.Minute

// Firewall reports whether a firewall of the machine blocks the traffic between
// containers and other machines. The result is a sentence for the user, with the
// command that lets them out. It is empty if nothing blocks, or if the machine
// itself cannot reach others.
//
// Rules are easily misread, so Firewall sends packets that take the way of a
// container's and are dropped before they leave the machine. It does so only if other
// programs have rules about forwarding, and at most once a minute, unless there was a
// problem and the rules have changed since. So it may be called at any time.
func (p *prober) Firewall(ctx context.Context) (problem string, err error) {
	found, err := p.findBlockage(ctx)
	return found.problem(false), err
}

func (p *prober) findBlockage(ctx context.Context) (found *blockage, err error) {
	p.probing.Lock()
	defer p.probing.Unlock()
	c, err := nft.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	chains, err := c.Others()
	if err != nil {
		return nil, err
	}
	gates := forwardChains(chains, firewall.Legacy("ip"))
	if len(gates) == 0 {
		return nil, nil
	}
	generation, err := c.Generation()
	if err != nil {
		return nil, err
	}
	stillHolds := time.Since(p.lastProbe.at) < probeEvery && (p.lastProbe.found == nil || generation == p.lastProbe.generation)
	if stillHolds {
		return p.lastProbe.found, nil
	}
	// Docker may have started since the last repair. If this fails, the probe names the chain that blocks.
	if err = p.filter.repairGuest(ctx); err != nil {
		p.log.WarnContext(ctx, "could not add the node's chain to iptables", "err", err)
	}
	// Read before the probe, so that a rule which is added during it makes the result outdated.
	if generation, err = c.Generation(); err != nil {
		return nil, err
	}
	closed, err := p.probe(ctx, c, gates)
	if err != nil {
		return nil, fmt.Errorf("look for a firewall: %w", err)
	}
	if closed != nil {
		found = &blockage{chain: *closed, bridges: p.bridge.patternOf(p.bridge.Name)}
	} else if found, err = p.blockedBridge(gates); err != nil {
		return nil, fmt.Errorf("look for a firewall: %w", err)
	}
	if found != nil {
		found.ufw = slices.ContainsFunc(chains, func(c nft.Other) bool { return firewall.IsOfActiveUfw(c.Name) })
	}
	const ownChanges = 2 // the probe has added and deleted its table
	p.lastProbe = probeResult{time.Now(), generation + ownChanges, found}
	return found, nil
}

// forwardChain is a chain of another program that forwarded packets have to pass.
type forwardChain nft.Other

// forwardChains returns these chains in the order in which packets pass them.
func forwardChains(chains []nft.Other, legacy bool) (gates []forwardChain) {
	for _, c := range chains {
		seesForwarded := c.Hook != nil && c.Hook.Point == nft.Forward
		if seesForwarded && !strings.HasPrefix(c.Table, "skep-") {
			gates = append(gates, forwardChain(c))
		}
	}
	if legacy {
		gates = append(gates, forwardChain{Table: "filter", Name: "FORWARD", Hook: &nft.Hook{Point: nft.Forward}})
	}
	slices.SortStableFunc(gates, func(x, y forwardChain) int {
		if c := cmp.Compare(x.Hook.Priority, y.Hook.Priority); c != 0 || x.Drops == y.Drops {
			return c
		}
		if x.Drops { // at the same priority, a chain that drops by default is the likelier cause
			return -1
		}
		return 1
	})
	return gates
}

// The sets of the probe's table: whether its packets came to the first gate, and
// whether they are past all. There is one more for each gate.
const (
	came = "came"
	left = "left"
)

// planProbe returns a table that notes how far packets from an address come, and drops
// them before they leave the machine.
func planProbe(name string, from netip.Addr, chains []forwardChain) nft.Table {
	t := nft.Table{Name: name}
	note := func(set string, at nft.Point, priority int32, last bool) {
		t.Maps = append(t.Maps, nft.Map{Name: set, Key: "ipv4_addr", Timeout: time.Minute})
		r := nft.Rule{}.From(netip.PrefixFrom(from, from.BitLen()))
		rules := []nft.Rule{r.Remember(set, nft.SourceIPv4)}
		if last {
			rules = append(rules, r.Drop())
		}
		t.Chains = append(t.Chains, nft.Chain{
			Name: set, Hook: &nft.Hook{Type: "filter", Point: at, Priority: priority}, Rules: rules,
		})
	}
	const first = -1 << 30
	note(came, nft.Forward, first, false)
	for i, g := range chains {
		note(setPast(i), nft.Forward, g.Hook.Priority+1, false)
	}
	note(left, nft.Postrouting, first, true)
	return t
}

func setPast(i int) string { return fmt.Sprint("past", i) }

// probe sends packets as a container does. It returns the chain that dropped them, nil
// if they passed or if no chain of another program is the cause.
func (p *prober) probe(ctx context.Context, c *nft.Conn, chains []forwardChain) (closed *forwardChain, err error) {
	addr, giveBack, err := p.registry.borrowAddress()
	if err != nil {
		return nil, err
	}
	defer giveBack()
	if err = c.Replace(planProbe(p.probeTable, addr, chains)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.Delete(nft.IPv4, p.probeTable)) }()
	v := link.NewVeth{
		Name: p.scope.device(addr), Bridge: p.bridge.Name, Peer: eth0, Address: netip.PrefixFrom(addr, p.bridge.Subnet.Bits()),
		Gateway: p.bridge.Gateway, MAC: ipam.MAC(addr), MTU: p.bridge.MTU,
	}
	defer func() { err = errors.Join(err, p.link.Remove(v.Name)) }()
	err = link.WithinNew(func() error {
		if err = p.link.AddVeth(v); err != nil {
			return err
		}
		if err = sendProbes(); err != nil {
			return err
		}
		closed, err = p.awaitProbes(ctx, c, chains)
		return err
	})
	return closed, err
}

// sendProbes sends packets of common protocols to an address that nobody has (RFC
// 5737), since a firewall may let some protocols pass.
func sendProbes() error {
	for _, p := range []struct{ kind, port int }{{unix.SOCK_DGRAM, 53}, {unix.SOCK_STREAM, 443}, {unix.SOCK_STREAM, 80}, {unix.SOCK_DGRAM, 123}} {
		fd, err := unix.Socket(unix.AF_INET, p.kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open socket: %w", err)
		}
		err = unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{192, 0, 2, 1}, Port: p.port})
		if err == nil {
			_, err = unix.Write(fd, []byte{0})
		}
		if err = errors.Join(ignore(err, unix.EINPROGRESS), unix.Close(fd)); err != nil {
			return fmt.Errorf("send packet: %w", err)
		}
	}
	return nil
}

func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// awaitProbes waits until the packets have passed all chains, or returns the chain
// that dropped them.
func (p *prober) awaitProbes(ctx context.Context, c *nft.Conn, chains []forwardChain) (*forwardChain, error) {
	const tries, pause = 20, 25 * time.Millisecond
	for range tries {
		passed, err := c.Holds(nft.IPv4, p.probeTable, left)
		if err != nil || passed {
			return nil, err
		}
		if pace.Pause(ctx, pause) != nil {
			return nil, context.Cause(ctx)
		}
	}
	if here, err := c.Holds(nft.IPv4, p.probeTable, came); err != nil || !here {
		return nil, err // the machine has no route, or something else is wrong
	}
	for i := range chains {
		passed, err := c.Holds(nft.IPv4, p.probeTable, setPast(i))
		if err != nil || !passed {
			return &chains[i], err
		}
	}
	return nil, nil
}

// FirewallNow is [Attach.Firewall] for a migration from Docker. Its command also opens the published ports, as they
// were with Docker. It discards the cached result, because changes in iptables-legacy cannot be detected.
func (p *prober) FirewallNow(ctx context.Context) (problem string, err error) {
	p.probing.Lock()
	p.lastProbe = probeResult{}
	p.probing.Unlock()
	found, err := p.findBlockage(ctx)
	return found.problem(true), err
}
