// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
)

// maxSources limits the addresses that are tried for one port.
const maxSources = 128

// sources collects the addresses that rules treat differently from others.
type sources struct {
	list []netip.Prefix
	// incomplete is set if there are too many, or some that are no prefix.
	incomplete bool
}

// Stranger returns an ordinary public address of the same family as a. The ranges for documentation
// would not do, because some firewalls drop them.
func Stranger(a netip.Addr) netip.Addr {
	if a.Is4() {
		return netip.MustParseAddr("44.33.22.11")
	}
	return netip.MustParseAddr("2a44:33:22::11")
}

// Admits returns the verdict for a packet from a stranger; p.From is ignored. If the stranger is
// blocked, except has the addresses that are not.
func (r *Ruleset) Admits(p Packet) (stranger Verdict, except []netip.Prefix) {
	var named sources
	p.From = Stranger(p.To.Addr())
	if stranger = r.judge(p, &named); stranger != Blocked {
		return stranger, nil
	}
	for i := 0; i < len(named.list); i++ { // the list grows as packets come to further rules
		from := named.list[i]
		p.From = from.Addr()
		if r.judge(p, &named) != Blocked {
			except = append(except, from)
		}
	}
	if named.incomplete {
		return Unsure, nil
	}
	return Blocked, outermost(except)
}

// outermost sorts prefixes, and leaves out those inside another.
func outermost(all []netip.Prefix) (kept []netip.Prefix) {
	for _, p := range slices.SortedFunc(slices.Values(all), netip.Prefix.Compare) {
		if !slices.ContainsFunc(kept, p.Overlaps) {
			kept = append(kept, p)
		}
	}
	return kept
}

func (s *sources) add(p netip.Prefix) {
	switch {
	case !p.Addr().IsGlobalUnicast() || slices.Contains(s.list, p):
	case len(s.list) == maxSources:
		s.incomplete = true
	default:
		s.list = append(s.list, p)
	}
}

// noteSources collects the addresses with which a condition compares the packet's source. If the rule
// bans what it matches, as thousands of fail2ban's may, they are no use.
func (w *walk) noteSources(e expr.Any, regs *registers, bans bool) {
	if regs.sourceBits == 0 {
		return
	}
	switch e := e.(type) {
	case *expr.Cmp:
		switch {
		case bans && e.Op != expr.CmpOpNeq:
		case e.Op == expr.CmpOpEq || e.Op == expr.CmpOpNeq:
			w.named.add(netip.PrefixFrom(w.address(e.Data), regs.sourceBits))
		default:
			w.named.incomplete = true
		}
	case *expr.Range:
		w.named.incomplete = true
	case *expr.Lookup:
		if s := w.table.sets[e.SetName]; s != nil && (!bans || e.Invert) {
			w.noteElements(s, regs.sourceAt-offset(e.SourceRegister), regs.sourceBits)
		}
	}
}

// noteElements collects the addresses that begin at an offset in the keys of a set.
func (w *walk) noteElements(s *set, at, bits int) {
	if at < 0 || at >= s.keyLength() {
		return
	}
	for i, e := range s.elements {
		first := w.address(e.Key[at:])
		switch {
		case w.named.incomplete:
			return
		case !s.intervals:
			w.named.add(netip.PrefixFrom(first, bits))
		case !e.IntervalEnd && i+1 < len(s.elements):
			w.named.add(covering(first, w.address(s.elements[i+1].Key).Prev()))
		}
	}
}

// covering returns the longest prefix that has both addresses. It begins at first, which the rules admit.
func covering(first, last netip.Addr) netip.Prefix {
	bits := first.BitLen()
	for bits > 0 && !netip.PrefixFrom(first, bits).Contains(last) {
		bits--
	}
	return netip.PrefixFrom(first, bits)
}

// address returns the address of the packet's family that begins with the given bytes.
func (w *walk) address(start []byte) netip.Addr {
	whole := make([]byte, w.packet.From.BitLen()/8)
	copy(whole, start)
	a, _ := netip.AddrFromSlice(whole) // the length is right
	return a
}
