package publish

import (
	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// confinement returns the nftables chains for a confined node, or nil for any other. A node is confined in a swarm that
// was restored from a backup for practice, whose containers have real credentials and must not reach real systems.
//
// The chains let containers open connections only within their own bridge. Containers can still answer connections to
// their published ports. A packet must pass every base chain, so no rule in another chain can undo this.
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
		// Block the machine itself too, because a program on it, such as a mail relay, could pass a request on.
		local = append(local, from.Drop())
	}
	return []nft.Chain{
		nft.BaseChain("confine-forward", "filter", nft.Forward, -1, forwarded...),
		nft.BaseChain("confine-input", "filter", nft.Input, -1, local...),
	}
}
