// SPDX-License-Identifier: Apache-2.0

package nft

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// A packet that the chain FORWARD of iptables drops cannot be accepted by a rule in Skep's own nftables table. Docker
// sets that chain's policy to DROP, so on a machine with Docker, Skep must add rules to iptables itself. iptables-nft
// stores its rules in nftables, and this file reads and changes them there. net/attach/docker.go decides when to do so.

// The table and the chain in which iptables-nft filters forwarded packets.
const (
	iptablesFilter  = "filter"
	iptablesForward = "FORWARD"
)

// GuestPrefix starts the name of every guest chain. Several nodes may share a machine.
const GuestPrefix = "SKEP-"

// Iptables is the table "filter" of iptables-nft, for one address family. The table is not Skep's, so Skep adds only one
// chain of its own, the guest chain, and one rule at the end of FORWARD that jumps to it.
type Iptables struct {
	// Drops is set if the policy of FORWARD is to drop.
	Drops bool

	table  *nftables.Table
	chains []string
}

// Iptables reads the chains of that table. It has none if it does not exist.
func (c *Conn) Iptables(f Family) (Iptables, error) {
	t := Iptables{table: kernelTable(f, iptablesFilter)}
	chains, err := List(c, func() ([]*nftables.Chain, error) { return c.c.ListChainsOfTableFamily(f.kernel()) })
	if err != nil {
		return t, fmt.Errorf("list chains: %w", err)
	}
	for _, k := range chains {
		if k.Table.Name != iptablesFilter {
			continue
		}
		t.chains = append(t.chains, k.Name)
		if k.Name == iptablesForward {
			t.Drops = k.Policy != nil && *k.Policy == nftables.ChainPolicyDrop
		}
	}
	return t, nil
}

// Has reports whether the table has a chain.
func (t Iptables) Has(chain string) bool { return slices.Contains(t.chains, chain) }

func (c *Conn) rulesOf(t Iptables, chain string) ([]*nftables.Rule, error) {
	if !t.Has(chain) {
		return nil, nil
	}
	rules, err := List(c, func() ([]*nftables.Rule, error) { return c.c.GetRules(t.table, &nftables.Chain{Name: chain}) })
	if err != nil {
		return nil, fmt.Errorf("read chain %s of iptables: %w", chain, err)
	}
	return rules, nil
}

// HasRule reports whether a chain of the table has a rule.
func (c *Conn) HasRule(t Iptables, chain string, want Rule) (bool, error) {
	rules, err := c.rulesOf(t, chain)
	return slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return sameRule(r, want) }), err
}

// Mentions reports whether another program's rule names a device that starts with prefix. REJECT rules do not count:
// they are how firewalld closes ports, and they work whatever follows them.
func (c *Conn) Mentions(t Iptables, prefix string) (bool, error) {
	names := func(e expr.Any) bool {
		compared, ok := e.(*expr.Cmp)
		return ok && bytes.HasPrefix(compared.Data, []byte(prefix))
	}
	counts := func(r *nftables.Rule) bool {
		return slices.ContainsFunc(r.Exprs, names) && !slices.ContainsFunc(r.Exprs, rejects)
	}
	for _, chain := range t.chains {
		rules, err := c.rulesOf(t, chain)
		if err != nil {
			return false, err
		}
		if !strings.HasPrefix(chain, GuestPrefix) && slices.ContainsFunc(rules, counts) {
			return true, nil
		}
	}
	return false, nil
}

func rejects(e expr.Any) bool {
	target, ok := e.(*expr.Target)
	return ok && target.Name == "REJECT"
}

// SetGuest makes the table have the guest chain with exactly its rules, and one jump to it after all rules of other
// programs, in one transaction. It writes nothing if that is so already. A guest chain without rules is removed, with
// its jump.
func (c *Conn) SetGuest(t Iptables, guest Chain) error {
	if len(guest.Rules) == 0 && !t.Has(guest.Name) {
		return nil
	}
	forward, err := c.rulesOf(t, iptablesForward)
	if err != nil {
		return err
	}
	have, err := c.rulesOf(t, guest.Name)
	if err != nil {
		return err
	}
	jump := Rule{}.Jump(guest.Name)
	isJump := func(r *nftables.Rule) bool { return sameRule(r, jump) }
	// A firewall that starts later appends its rules, which would never see the packets that the guest chain accepts.
	isLast := !slices.ContainsFunc(forward[slices.IndexFunc(forward, isJump)+1:], isForeign)
	jumps := slices.DeleteFunc(forward, func(r *nftables.Rule) bool { return !isJump(r) })
	upToDate := len(guest.Rules) > 0 && len(jumps) == 1 && isLast && slices.EqualFunc(have, guest.Rules, sameRule)
	if upToDate {
		return nil
	}
	for _, r := range jumps {
		if err = c.c.DelRule(r); err != nil {
			return err
		}
	}
	chain := c.c.AddChain(&nftables.Chain{Name: guest.Name, Table: t.table})
	c.c.FlushChain(chain)
	for _, r := range guest.Rules {
		c.c.AddRule(&nftables.Rule{Table: t.table, Chain: chain, Exprs: r.exprs})
	}
	if len(guest.Rules) == 0 {
		c.c.DelChain(chain)
	} else {
		c.c.AddRule(&nftables.Rule{Table: t.table, Chain: &nftables.Chain{Name: iptablesForward}, Exprs: jump.exprs})
	}
	if err = c.c.Flush(); err != nil {
		return fmt.Errorf("write chain %s of iptables: %w", guest.Name, err)
	}
	return nil
}

// isForeign reports whether a rule is anything but the jump to a guest chain.
func isForeign(r *nftables.Rule) bool {
	return !slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		verdict, ok := e.(*expr.Verdict)
		return ok && strings.HasPrefix(verdict.Chain, GuestPrefix)
	})
}

// sameRule ignores counters, which iptables-restore adds to every rule.
func sameRule(have *nftables.Rule, want Rule) bool {
	exprs := slices.DeleteFunc(slices.Clone(have.Exprs), func(e expr.Any) bool {
		_, counts := e.(*expr.Counter)
		return counts
	})
	return reflect.DeepEqual(exprs, want.exprs)
}

// IfPattern limits a rule to packets that came in by a device. As in iptables, a "+" at the end of
// the pattern stands for any rest of the name.
func (r Rule) IfPattern(pattern string) Rule { return r.pattern(expr.MetaKeyIIFNAME, pattern) }

// OutPattern does the same for the device by which packets leave.
func (r Rule) OutPattern(pattern string) Rule { return r.pattern(expr.MetaKeyOIFNAME, pattern) }

func (r Rule) pattern(key expr.MetaKey, pattern string) Rule {
	name, isPrefix := bytes.CutSuffix([]byte(pattern), []byte("+"))
	if !isPrefix {
		name = append(name, 0)
	}
	return r.with(&expr.Meta{Key: key, Register: reg}, &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: name})
}

// Return continues in the chain that has jumped to this one.
func (r Rule) Return() Rule { return r.with(&expr.Verdict{Kind: expr.VerdictReturn}) }
