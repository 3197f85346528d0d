// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"skep/net/link"
	"skep/net/nft"
	"skep/store/durable"
)

// When dockerd turns forwarding on, it sets the policy of iptables' chain FORWARD to DROP, and lets
// only its own bridges pass. No rule in another table can undo a drop. So on a machine with Docker
// the node adds a chain of its own to the end of FORWARD. Every rule of the administrator's comes
// first, and the node's own table still drops what is not published.
//
// ufw denies by the same policy, so the chain lets published ports bypass ufw, as Docker's ports do. The node
// therefore removes its chain while ufw has the manual's rule for the node's bridges.

// dockersChain is a chain that every dockerd makes.
const dockersChain = "DOCKER-USER"

// besideDockerFile exists once the node has added its chain. It then keeps the chain when Docker
// is gone, because ufw sets the same policy, and the ports would close at the next boot.
const besideDockerFile = "beside-docker"

// yieldsToUfw is the content of [besideDockerFile] once the node has seen the firewall without the manual's ufw rule.
// If the file is empty, the chain may have overridden that rule ever since it was added. Such a machine may depend on
// ports that it never allowed, so it keeps the chain, and status reports those ports.
const yieldsToUfw = "yields to ufw\n"

// guest manages the node's one chain in the tables of iptables, which belong to other programs.
type guest struct {
	chain string
	// bridge is the name of the default bridge.
	bridge string
	// besideDocker is the path of [besideDockerFile].
	besideDocker string
	link         *link.Conn
	networks     func() []*nodeNetwork
	// overridesUfw is set while the chain exists in a table that also has ufw's rules.
	overridesUfw atomic.Bool
}

// OverridesUfw reports whether the node accepts packets that ufw's default policy would drop.
func (f *filter) OverridesUfw() bool { return f.guest.overridesUfw.Load() }

// repairGuest adds, repairs or removes the node's chain in iptables.
func (f *filter) repairGuest(ctx context.Context) error {
	if err := f.lock(ctx); err != nil {
		return err
	}
	defer f.unlock()
	overrides4, err := f.guest.repairIn(f.conn, nft.IPv4)
	if err != nil {
		return err
	}
	overrides6, err := f.guest.repairIn(f.conn, nft.IPv6)
	f.guest.overridesUfw.Store(overrides4 || overrides6)
	return err
}

// ufwRoutes returns the chain with the rules of 'ufw route'. It exists only while ufw is enabled.
func ufwRoutes(family nft.Family) string {
	if family == nft.IPv6 {
		return "ufw6-user-forward"
	}
	return "ufw-user-forward"
}

func (g *guest) repairIn(c *nft.Conn, family nft.Family) (overridesUfw bool, err error) {
	t, err := c.Iptables(family)
	if err != nil {
		return false, err
	}
	wanted, err := g.wantsChain(c, t, family)
	if err != nil {
		return false, err
	}
	chain := nft.Chain{Name: g.chain}
	if wanted {
		devices, err := g.link.Names("")
		if err != nil {
			return false, err
		}
		chain.Rules = guestRules(g.bridgePatterns(), devices)
	}
	return wanted && t.Has(ufwRoutes(family)), c.SetGuest(t, chain)
}

// wantsChain reports whether the node needs its chain: FORWARD drops by default, Docker is or was the cause, and the
// administrator has not taken over. It keeps besideDockerFile up to date.
func (g *guest) wantsChain(c *nft.Conn, t nft.Iptables, family nft.Family) (bool, error) {
	if !t.Drops {
		// The chain has no effect now. 'ufw reload' passes through this state, and must neither open nor close ports.
		return t.Has(g.chain), nil
	}
	marker, err := os.ReadFile(g.besideDocker)
	if err != nil {
		return g.wantsFirstChain(c, t)
	}
	ufwDecides, err := c.HasRule(t, ufwRoutes(family), nft.Rule{}.IfPattern(g.bridge+"+").Accept())
	switch {
	case err != nil:
		return false, err
	case string(marker) == yieldsToUfw:
		return !ufwDecides, nil
	case ufwDecides || family == nft.IPv6: // with IPV6=no, ufw has the rule for IPv4 only
		return true, nil
	}
	_ = g.mark() // a full disk must not close the ports; the next repair tries again
	return true, nil
}

// wantsFirstChain decides for a node that has never had its chain.
func (g *guest) wantsFirstChain(c *nft.Conn, t nft.Iptables) (bool, error) {
	if !t.Has(dockersChain) {
		return false, nil // without Docker, the administrator has set the policy on purpose
	}
	// An administrator who has written rules for the node's bridges may rely on the policy for the rest.
	if ruled, err := c.Mentions(t, g.bridge); ruled || err != nil {
		return false, err
	}
	return true, g.mark()
}

func (g *guest) mark() error { return durable.ReplaceFile(g.besideDocker, []byte(yieldsToUfw), 0o600) }

// bridgePatterns returns patterns of iptables for all bridges of the node.
func (g *guest) bridgePatterns() []string {
	patterns := []string{g.bridge + "+"}
	for _, n := range g.networks() {
		if n.bridge != "" && !strings.HasPrefix(n.bridge, g.bridge) {
			patterns = append(patterns, n.bridge)
		}
	}
	slices.Sort(patterns)
	return patterns
}

var dockersBridge = regexp.MustCompile(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// guestRules returns the rules of the node's chain. They accept traffic from and to the bridges that match the patterns
// own. Traffic into Docker's bridges among devices is left to the policy, which is the only protection of the ports that
// Docker's containers do not publish.
func guestRules(own, devices []string) (rules []nft.Rule) {
	var r nft.Rule
	for _, name := range slices.Sorted(slices.Values(devices)) {
		if dockersBridge.MatchString(name) && !slices.Contains(own, name) {
			rules = append(rules, r.OutPattern(name).Return())
		}
	}
	for _, pattern := range own {
		rules = append(rules, r.IfPattern(pattern).Accept(), r.OutPattern(pattern).Accept())
	}
	return rules
}

// leave removes the node's chain.
func (g *guest) leave(c *nft.Conn) error {
	for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
		t, err := c.Iptables(family)
		if err == nil {
			err = c.SetGuest(t, nft.Chain{Name: g.chain})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
