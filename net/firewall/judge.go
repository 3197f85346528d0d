// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"skep/net/nft"
)

// Verdict is what a firewall does with a packet.
type Verdict int

// The verdicts. Where several chains have a say, the greatest counts.
const (
	Passes Verdict = iota
	Unsure
	Blocked
)

// outcomes is a set of the ways in which a rule or a chain may end.
type outcomes uint8

const (
	accepts   outcomes = 1 << iota
	drops              // or rejects
	returns            // to the chain that has jumped here
	continues          // with the next rule

	anything = accepts | drops | continues
)

func (o outcomes) replace(old, with outcomes) outcomes {
	if o&old == 0 {
		return o
	}
	return o&^old | with
}

// maxDepth is the kernel's limit on nested jumps. A copy that was read during a change may have a loop.
const maxDepth = 16

// Judge returns what the rules do with a packet.
func (r *Ruleset) Judge(p Packet) Verdict { return r.judge(p, new(sources)) }

// judge adds the addresses to named with which the packet's source was compared on its way.
func (r *Ruleset) judge(p Packet, named *sources) Verdict {
	verdict := Passes
	if p.From.Is4() && r.legacy4 || p.From.Is6() && r.legacy6 {
		verdict = Unsure
	}
	mark := number(0)
	for _, c := range r.hooked {
		seen, ok := c.sees(p)
		if !ok {
			continue
		}
		w := walk{packet: seen, table: c.table, named: named, mark: mark, skipGuests: r.skipGuests}
		switch w.chain(c).replace(returns, c.policy()) {
		case accepts:
		case drops:
			verdict = Blocked
		default:
			verdict = max(verdict, Unsure)
		}
		mark = w.mark
	}
	return verdict
}

func (c *chain) policy() outcomes {
	if c.spec.Policy != nil && *c.spec.Policy == nftables.ChainPolicyDrop {
		return drops
	}
	return accepts
}

// sees returns the packet as it is at the chain's hook, and whether it comes there.
func (c *chain) sees(p Packet) (Packet, bool) {
	family := c.spec.Table.Family
	if family == nftables.TableFamilyIPv4 && p.From.Is6() || family == nftables.TableFamilyIPv6 && p.From.Is4() {
		return p, false
	}
	switch *c.spec.Hooknum {
	case *nftables.ChainHookPrerouting:
		if p.Target.IsValid() && *c.spec.Priority < *nftables.ChainPriorityNATDest {
			return Packet{UDP: p.UDP, From: p.From, To: p.To, In: p.In}, true
		}
		return p, true
	case *nftables.ChainHookInput:
		return p, p.Out.Name == ""
	case *nftables.ChainHookForward, *nftables.ChainHookPostrouting:
		return p, p.Out.Name != ""
	}
	return p, false
}

// walk is the way of a packet through the chains of one table.
type walk struct {
	packet Packet
	table  *table
	named  *sources
	depth  int
	// mark is the packet's mark, or nil once a rule may have changed it.
	mark       []byte
	skipGuests bool
}

func (w *walk) chain(c *chain) outcomes {
	if c == nil || c.unread || w.depth > maxDepth {
		return accepts | drops | returns
	}
	if w.skipGuests && strings.HasPrefix(c.spec.Name, nft.GuestPrefix) {
		return returns
	}
	w.depth++
	defer func() { w.depth-- }()
	all := continues
	for _, rule := range c.rules {
		all = all.replace(continues, w.rule(rule))
		if all&continues == 0 {
			break
		}
	}
	return all.replace(continues, returns)
}

func (w *walk) verdict(v *expr.Verdict) outcomes {
	switch expr.VerdictKind(int32(v.Kind)) { // the library loses the sign
	case expr.VerdictAccept:
		return accepts
	case expr.VerdictDrop:
		return drops
	case expr.VerdictReturn:
		return returns
	case expr.VerdictContinue:
		return continues
	case expr.VerdictJump:
		return w.chain(w.table.chains[v.Chain]).replace(returns, continues)
	case expr.VerdictGoto:
		return w.chain(w.table.chains[v.Chain])
	default:
		return anything
	}
}
