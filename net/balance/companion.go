// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"errors"
	"hash/fnv"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/nft"
)

// planCompanion returns the nftables table that completes IPVS, its companion. The
// table looks at packets that open connections, after connection tracking and
// before IPVS. It does what IPVS cannot:
//
//   - It marks packets to services for all ports. IPVS finds these services by the mark.
//   - It drops packets to services without live backends. IPVS would refuse them.
//   - It routes packets again whose backend is in the namespace itself.
func planCompanion(c Config, services []service) nft.Table {
	t := baseTable(c)
	base := &t.Chains[0]
	base.Hook.Type, base.Hook.Priority = "filter", -150
	if c.Where == Output {
		t.Chains = append(t.Chains, rerouteChain())
	}
	by := marks(services)
	for _, s := range services {
		if rules := companionRules(c.Where, s, by); len(rules) > 0 {
			t.Chains = append(t.Chains, nft.Chain{Name: s.key.String(), Rules: rules})
			addToMap(&t, s.key, s.key.String())
		}
	}
	return t
}

// rerouteChain returns the chain for packets to a backend in the namespace itself.
// IPVS changes their destination and not their route, which still leads out of a
// device. The kernel looks up the route again if a chain of the type "route"
// changes the mark.
func rerouteChain() nft.Chain {
	var r nft.Rule
	return nft.Chain{
		Name: "itself", Hook: &nft.Hook{Type: "route", Point: nft.Output, Priority: 0}, // after IPVS
		Rules: []nft.Rule{r.NotOutName("lo").ToLocal().SetMark(rerouteMark)},
	}
}

// rerouteMark is a mark that no service has.
const rerouteMark = 1 << 31

// marks returns the marks of the services for all ports. They depend on the
// services alone, so they stay the same when the process restarts.
func marks(services []service) map[key]uint32 {
	out := map[key]uint32{}
	taken := map[uint32]bool{0: true, rerouteMark: true}
	for _, s := range services {
		if s.key.port != 0 {
			continue
		}
		h := fnv.New32a()
		_, _ = h.Write(append(s.key.address.AsSlice(), s.key.proto))
		m := h.Sum32()
		for taken[m] {
			m++
		}
		taken[m], out[s.key] = true, m
	}
	return out
}

// companionRules returns the rules for new connections to a service. There are none
// if IPVS needs no help with it.
func companionRules(where Where, s service, marks map[key]uint32) []nft.Rule {
	var r nft.Rule
	if len(s.live) == 0 {
		// A TCP packet without SYN belongs to a connection that was cut. It is
		// answered with a reset: by this rule or, where connections are forwarded, by
		// the machine itself, which has the service's address.
		established := r.Proto(unix.IPPROTO_TCP).NotSYN()
		if where == Forwarded {
			return []nft.Rule{established.Accept(), r.Drop()}
		}
		return []nft.Rule{established.Reset(), r.Drop()}
	}
	k := s.key
	if mark := marks[k]; mark != 0 {
		return []nft.Rule{r.SetMark(mark)}
	}
	if marks[key{k.address, k.proto, 0}] != 0 || marks[key{k.address, 0, 0}] != 0 {
		// The address has a service for all ports, too. Its rule must not mark
		// packets to this service.
		return []nft.Rule{r.Accept()}
	}
	return nil
}

// companionError returns why this kernel's nftables cannot hold a companion, nil if
// it can.
var companionError = sync.OnceValue(func() error { //nolint:gochecknoglobals // a property of the kernel
	return link.WithinNew(func() error {
		conn, err := nft.Open()
		if err != nil {
			return err
		}
		some := []service{{key: key{address: netip.IPv4Unspecified()}}}
		return errors.Join(conn.Replace(planCompanion(Config{Table: "probe"}, some)), conn.Close())
	})
})
