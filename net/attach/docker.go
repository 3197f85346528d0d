// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"

	"skep/net/link"
	"skep/net/nft"
	"skep/store/durable"
)

// When dockerd turns forwarding on, it sets the policy of iptables' chain FORWARD to DROP, and lets
// only its own bridges pass. No rule in another table can undo a drop. So on a machine with Docker
// the node adds a chain of its own to the end of FORWARD. Every rule of the administrator's comes
// first, and the node's own table still drops what is not published.

// dockersChain is a chain that every dockerd makes.
const dockersChain = "DOCKER-USER"

// besideDockerFile exists once the node has added its chain. It then keeps the chain when Docker
// is gone, because ufw sets the same policy, and the ports would close at the next boot.
const besideDockerFile = "beside-docker"

// guest manages the node's one chain in the tables of iptables, which belong to other programs.
type guest struct {
	chain string
	// bridge is the name of the default bridge.
	bridge string
	// besideDocker is the path of [besideDockerFile].
	besideDocker string
	link         *link.Conn
	networks     func() []*nodeNetwork
}

// repairGuest adds, repairs or removes the node's chain in iptables.
func (f *filter) repairGuest(ctx context.Context) error {
	if err := f.lock(ctx); err != nil {
		return err
	}
	defer f.unlock()
	for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
		if err := f.guest.repairIn(f.conn, family); err != nil {
			return err
		}
	}
	return nil
}

func (g *guest) repairIn(c *nft.Conn, family nft.Family) error {
	t, err := c.Iptables(family)
	if err != nil {
		return err
	}
	wanted, err := g.wantsChain(c, t)
	if err != nil {
		return err
	}
	chain := nft.Chain{Name: g.chain}
	if wanted {
		devices, err := g.link.Names("")
		if err != nil {
			return err
		}
		chain.Rules = guestRules(g.bridgePatterns(), devices)
	}
	return c.SetGuest(t, chain)
}

// wantsChain reports whether the node needs its chain: FORWARD drops by default, and Docker is the cause. The first time
// that it finds so, it creates besideDockerFile.
func (g *guest) wantsChain(c *nft.Conn, t nft.Iptables) (bool, error) {
	if !t.Drops {
		return false, nil
	}
	if _, err := os.Stat(g.besideDocker); err == nil {
		return true, nil
	}
	if !t.Has(dockersChain) {
		return false, nil // without Docker, the administrator has set the policy on purpose
	}
	// An administrator who has written rules for the node's bridges may rely on the policy for the rest.
	if ruled, err := c.Mentions(t, g.bridge); ruled || err != nil {
		return false, err
	}
	return true, durable.ReplaceFile(g.besideDocker, nil, 0o600)
}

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
