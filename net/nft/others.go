// SPDX-License-Identifier: Apache-2.0

package nft

import (
	"fmt"

	"github.com/google/nftables"
)

// Other is a chain of any table for IPv4. A packet has to pass the chains of all
// tables.
type Other struct {
	Family      Family // IPv4 or Inet
	Table, Name string
	Hook        *Hook // nil for one that is only jumped to
	// Drops is set if the chain's policy is to drop.
	Drops bool
}

// Others returns the chains of all tables for IPv4.
func (c *Conn) Others() ([]Other, error) {
	var out []Other
	for _, family := range []Family{IPv4, Inet} {
		chains, err := List(c, func() ([]*nftables.Chain, error) { return c.c.ListChainsOfTableFamily(family.kernel()) })
		if err != nil {
			return nil, fmt.Errorf("list chains: %w", err)
		}
		for _, k := range chains {
			o := Other{Family: family, Table: k.Table.Name, Name: k.Name}
			if k.Hooknum != nil && k.Priority != nil {
				o.Hook = &Hook{Type: string(k.Type), Point: Point(*k.Hooknum), Priority: int32(*k.Priority)}
			}
			o.Drops = k.Policy != nil && *k.Policy == nftables.ChainPolicyDrop
			out = append(out, o)
		}
	}
	return out, nil
}

// Holds reports whether packets have added an element to a set.
func (c *Conn) Holds(f Family, table, set string) (bool, error) {
	els, err := List(c, func() ([]nftables.SetElement, error) {
		return c.c.GetSetElements(&nftables.Set{Table: kernelTable(f, table), Name: set})
	})
	if err != nil {
		return false, fmt.Errorf("read set %s of table %s: %w", set, table, err)
	}
	return len(els) > 0, nil
}
