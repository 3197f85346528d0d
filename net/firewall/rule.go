// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"bytes"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// truth says whether a condition holds.
type truth int

const (
	no truth = iota
	yes
	maybe
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

// rule runs the expressions of a rule as the kernel does: each loads a register, tests one, or ends the rule.
func (w *walk) rule(exprs []expr.Any) outcomes {
	var regs registers
	var skipped outcomes // has continues once a condition may have failed
	bans := slices.ContainsFunc(exprs, refuses)
	for _, e := range exprs {
		if w.load(e, &regs) {
			continue
		}
		if end := w.end(e, &regs); end != 0 {
			return end | skipped
		}
		w.noteSources(e, &regs, bans)
		switch w.test(e, &regs) {
		case no:
			return continues
		case maybe:
			skipped = continues
		case yes:
		}
	}
	return continues
}

// load runs an expression that only moves a value, and reports whether e is one.
func (w *walk) load(e expr.Any, regs *registers) bool {
	p := &w.packet
	switch e := e.(type) {
	case *expr.Payload:
		regs.store(e.DestRegister, p.payload(e))
		if e.Base == expr.PayloadBaseNetworkHeader && e.Offset == p.sourceOffset() {
			regs.holdSource(e.DestRegister, int(e.Len)*8)
		}
	case *expr.Meta:
		switch {
		case e.SourceRegister:
			w.mark = nil
		case e.Key == expr.MetaKeyMARK:
			regs.store(e.Register, w.mark)
		default:
			regs.store(e.Register, p.meta(e.Key))
		}
	case *expr.Ct:
		regs.store(e.Register, p.conntrack(e.Key))
	case *expr.Fib:
		regs.store(e.Register, p.route(e))
	case *expr.Immediate:
		regs.store(e.Register, e.Data)
	case *expr.Bitwise:
		regs.mask(e)
	default:
		return false
	}
	return true
}

func refuses(e expr.Any) bool {
	switch e := e.(type) {
	case *expr.Verdict:
		return e.Kind == expr.VerdictDrop
	case *expr.Target:
		return e.Name == "REJECT"
	case *expr.Reject:
		return true
	}
	return false
}

// end returns the outcomes of an expression that ends its rule, and 0 for any other.
func (w *walk) end(e expr.Any, regs *registers) outcomes {
	if refuses(e) {
		return drops
	}
	switch e := e.(type) {
	case *expr.Verdict:
		return w.verdict(e)
	case *expr.Target:
		return w.target(e.Name)
	case *expr.Queue, *expr.SynProxy:
		return anything
	case *expr.Lookup:
		if e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT {
			w.noteSources(e, regs, false)
			return w.mappedVerdict(e, regs)
		}
	}
	return 0
}

func (w *walk) mappedVerdict(e *expr.Lookup, regs *registers) outcomes {
	value, found := w.lookup(e, regs)
	if found == no {
		return continues
	}
	v, err := decodeVerdict(value)
	if found == maybe || err != nil {
		return anything
	}
	return w.verdict(v)
}

// test evaluates a condition. The packet is from a client that has not reached any limit.
func (w *walk) test(e expr.Any, regs *registers) truth {
	switch e := e.(type) {
	case *expr.Counter, *expr.Log:
		return yes
	case *expr.Limit:
		return truthOf(!e.Over)
	case *expr.Match:
		return w.packet.matches(e)
	case *expr.Cmp:
		return compare(regs.read(e.Register, len(e.Data)), e)
	case *expr.Range:
		value := regs.read(e.Register, len(e.FromData))
		if value == nil {
			return maybe
		}
		inside := bytes.Compare(value, e.FromData) >= 0 && bytes.Compare(value, e.ToData) <= 0
		return truthOf(inside == (e.Op == expr.CmpOpEq))
	case *expr.Lookup:
		value, found := w.lookup(e, regs)
		if e.IsDestRegSet {
			regs.store(e.DestRegister, value)
		}
		return found
	}
	*regs = registers{} // it may have loaded any of them
	return maybe
}

func (w *walk) lookup(e *expr.Lookup, regs *registers) (value []byte, holds truth) {
	s := w.table.sets[e.SetName]
	if s == nil {
		return nil, maybe
	}
	key := regs.read(e.SourceRegister, s.keyLength())
	if key == nil {
		return nil, maybe
	}
	value, found := s.find(key)
	return value, truthOf(found != e.Invert)
}

func compare(value []byte, e *expr.Cmp) truth {
	if value == nil {
		return maybe
	}
	order := bytes.Compare(value, e.Data)
	switch e.Op {
	case expr.CmpOpEq:
		return truthOf(order == 0)
	case expr.CmpOpNeq:
		return truthOf(order != 0)
	case expr.CmpOpLt:
		return truthOf(order < 0)
	case expr.CmpOpLte:
		return truthOf(order <= 0)
	case expr.CmpOpGt:
		return truthOf(order > 0)
	case expr.CmpOpGte:
		return truthOf(order >= 0)
	}
	return maybe
}
