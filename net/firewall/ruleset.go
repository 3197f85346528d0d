// SPDX-License-Identifier: Apache-2.0

// Package firewall predicts what the machine's firewall does with a new connection.
//
// A machine cannot send itself a packet that arrives at its public network interface from an external address. So
// [Read] fetches the rules that other programs have in nftables, which include those of ufw, firewalld and
// iptables-nft, and [Ruleset.Judge] runs them on a packet that exists only in memory. At a condition that it does not
// know, it follows both branches, and reports the result as uncertain if they differ.
//
// The package sends no packets and changes no rules.
package firewall

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"skep/net/nft"
)

// Ruleset is a copy of the rules of other programs. The zero value lets everything pass.
type Ruleset struct {
	// Ufw and Firewalld are set if those programs are on.
	Ufw, Firewalld bool
	// Translates is set if a rule leads ports of the machine elsewhere, as Docker's do.
	Translates bool

	hooked []*chain // in the order in which packets pass them
	// legacy4 and legacy6 are set if iptables-legacy filters. Its rules are not in nftables.
	legacy4, legacy6 bool
	skipGuests       bool
}

type table struct {
	chains map[string]*chain
	sets   map[string]*set // nil for one that could not be read
}

type chain struct {
	spec  *nftables.Chain
	table *table
	rules [][]expr.Any
	// unread is set if the library could not decode a rule, or the chain was removed meanwhile.
	unread bool
}

// Read copies the rules of the thread's network namespace.
func Read() (*Ruleset, error) {
	changes, err := nft.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = changes.Close() }()
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	defer func() { _ = conn.CloseLasting() }()
	r := &Ruleset{legacy4: Legacy("ip"), legacy6: Legacy("ip6")}
	for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6, nftables.TableFamilyINet} {
		specs, err := nft.List(changes, func() ([]*nftables.Chain, error) { return conn.ListChainsOfTableFamily(family) })
		if err != nil {
			return nil, fmt.Errorf("list chains: %w", err)
		}
		tables := map[string]*table{}
		for _, spec := range specs {
			name := spec.Table.Name
			if strings.HasPrefix(name, "skep-") {
				continue
			}
			if tables[name] == nil {
				tables[name] = &table{chains: map[string]*chain{}, sets: map[string]*set{}}
			}
			r.add(tables[name].read(conn, changes, spec))
		}
	}
	slices.SortStableFunc(r.hooked, func(a, b *chain) int {
		return cmp.Or(cmp.Compare(*a.spec.Hooknum, *b.spec.Hooknum), cmp.Compare(*a.spec.Priority, *b.spec.Priority))
	})
	return r, nil
}

// Only returns the rules of one chain with a hook, and of those that it jumps to.
func (r *Ruleset) Only(table, name string) *Ruleset {
	other := func(c *chain) bool { return c.spec.Table.Name != table || c.spec.Name != name }
	return &Ruleset{hooked: slices.DeleteFunc(slices.Clone(r.hooked), other)}
}

// WithoutGuests returns the rules as they would be without the chains that Skep adds to iptables next to Docker.
func (r *Ruleset) WithoutGuests() *Ruleset {
	without := *r
	without.skipGuests = true
	return &without
}

// Legacy reports whether iptables-legacy has a table "filter" for the family "ip" or "ip6".
func Legacy(family string) bool {
	b, err := os.ReadFile("/proc/thread-self/net/" + family + "_tables_names")
	return err == nil && slices.Contains(strings.Fields(string(b)), "filter")
}

// IsOfActiveUfw reports whether a chain shows that ufw is on. "ufw disable" leaves its other chains behind, empty.
func IsOfActiveUfw(chain string) bool { return strings.HasPrefix(chain, "ufw-user-") }

func (r *Ruleset) add(c *chain) {
	r.Ufw = r.Ufw || IsOfActiveUfw(c.spec.Name)
	r.Firewalld = r.Firewalld || c.spec.Table.Name == "firewalld"
	r.Translates = r.Translates || slices.ContainsFunc(slices.Concat(c.rules...), translates)
	if c.spec.Hooknum != nil && c.spec.Priority != nil && c.spec.Type == nftables.ChainTypeFilter {
		r.hooked = append(r.hooked, c)
	}
}

func translates(e expr.Any) bool {
	switch e := e.(type) {
	case *expr.NAT:
		return e.Type == expr.NATTypeDestNAT
	case *expr.Redir:
		return true
	case *expr.Target:
		return e.Name == "DNAT" || e.Name == "REDIRECT"
	}
	return false
}

// read adds a chain to the table, with the sets that its rules use. changes notices that a list was interrupted.
func (t *table) read(conn *nftables.Conn, changes *nft.Conn, spec *nftables.Chain) *chain {
	rules, err := nft.List(changes, func() ([]*nftables.Rule, error) { return conn.GetRules(spec.Table, spec) })
	c := &chain{spec: spec, table: t, unread: err != nil}
	t.chains[spec.Name] = c
	for _, rule := range rules {
		c.rules = append(c.rules, rule.Exprs)
		for _, e := range rule.Exprs {
			if l, ok := e.(*expr.Lookup); ok && t.sets[l.SetName] == nil {
				t.sets[l.SetName] = readSet(conn, changes, spec.Table, l.SetName)
			}
		}
	}
	return c
}
