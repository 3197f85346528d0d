package publish

import (
	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// confinement returns the chains that let the endpoints of a confined node begin connections only
// within their bridge. They still answer those that come to their published ports. A packet must pass
// every base chain, so no rule of another chain undoes this.
func confinement(n Network, subnets []Subnet) []nft.Chain {
	if !n.Confined {
		return nil
	}
	forwarded := []nft.Rule{nft.Rule{}.Established().Accept()}
	local := []nft.Rule{nft.Rule{}.Established().Accept()}
	for _, s := range subnets {
		from := nft.Rule{}.IfName(s.Bridge)
		forwarded = append(forwarded, from.NotOutName(s.Bridge).Drop())
		if s.Prefix.Addr().Is6() { // Neighbour discovery needs it.
			local = append(local, from.Proto(unix.IPPROTO_ICMPV6).Accept())
		}
		// A program of the machine, such as a mail relay, could pass a request on.
		local = append(local, from.Drop())
	}
	return []nft.Chain{
		nft.BaseChain("confine-forward", "filter", nft.Forward, -1, forwarded...),
		nft.BaseChain("confine-input", "filter", nft.Input, -1, local...),
	}
}
