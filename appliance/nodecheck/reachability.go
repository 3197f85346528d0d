package nodecheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/appliance/membership"
	"skep/store/tunnel"
)

// Reachability is how the other nodes reach this one. A wrong address explains why gossip fails, so they are one check.
type Reachability struct {
	// Lacked is set if the machine does not have the address that the node advertises. That is no fault behind a router
	// that forwards it.
	Lacked *membership.LackedAddress
	// NodeFile is the path of the node file, if it can be edited there.
	NodeFile string
	// Gossip is why the node takes no part in gossip, if that is so.
	Gossip string
	// Foreign is the address at which the managers see the node, if the machine does not have it.
	Foreign netip.Addr
}

// Problems reports an address that is gone, gossip that does not run, and NAT in a swarm without WireGuard.
func (r Reachability) Problems(f problems.Facts) []problems.Problem {
	all := r.address(f)
	switch {
	case r.behindNAT():
		all = append(all, problems.New(problems.NodeBehindNAT, "", r.Foreign).WithHint(problems.TurnWireGuardOn))
	case r.Gossip != "":
		all = append(all, r.gossip())
	}
	return all
}

// had reports whether the address was once the machine's own. A node chooses no other by itself.
func had(a *membership.LackedAddress) bool { return a.Card != "" || !a.Fixed }

// isRouters reports whether the address is evidently that of a router, which forwards ports to this machine.
func isRouters(a *membership.LackedAddress) bool {
	return a != nil && !had(a) && tunnel.IsPublic(a.Advertised) && !tunnel.IsPublic(a.Other)
}

// RouterAdvice is for a node that has lost contact. Only its user can find out the router's address. a may be nil.
func RouterAdvice(a *membership.LackedAddress) []string {
	if !isRouters(a) {
		return nil
	}
	return []string{fmt.Sprintf("if the public address of this node's NAT router is no longer %s, run here: skep swarm readdress --advertise-addr NEW; and on the other nodes: skep swarm readdress --manager NEW", a.Advertised)}
}

// address finds a node whose address is gone.
func (r Reachability) address(f problems.Facts) []problems.Problem {
	a := r.Lacked
	if a == nil || !had(a) && r.Gossip == "" && f.Self.Alone == 0 {
		return nil
	}
	p := problems.New(problems.AddressGone, "", a.Advertised).WithDetails(RouterAdvice(a)...)
	switch {
	case isRouters(a): // the advice is among the details
	case !a.Instead.IsValid():
		// The hint names no other card: that may be public, and this one usually comes back.
		move := "skep swarm readdress --advertise-addr INTERFACE"
		if a.InFile {
			move = "change swarm.advertise with 'skep node-file edit'"
		}
		p = p.WithDetails("the node waits for "+cmp.Or(a.Card, "its network interface")+", and does not switch to another interface", "if that interface is gone permanently: "+move)
		p.Hint = "ip address  # then bring up the network interface or its VPN"
	case !a.InFile:
		p.Hint = "skep swarm readdress --advertise-addr " + a.Instead.String()
	case r.NodeFile == "":
		p.Hint = fmt.Sprintf("echo 'swarm: {advertise: \"%s\"}' | skep node-file apply --patch -", a.Instead)
	default:
		old := strings.ReplaceAll(a.Advertised.String(), ".", `\.`)
		p.Hint = fmt.Sprintf(`sed -i 's/\b%s\b/%s/g' %s && systemctl restart skep`, old, a.Instead, api.ShellWord(r.NodeFile))
	}
	return []problems.Problem{p}
}

func (r Reachability) gossip() problems.Problem {
	p := problems.New(problems.GossipOff, "", r.Gossip)
	if strings.Contains(r.Gossip, "in use") {
		// Docker serves what has not migrated yet, and is the way back.
		p = p.WithHint("ss -lntup sport = :7946  # shows the program that uses the port; if that is dockerd, leave it running until 'skep migrate' has finished").
			WithDetails("gossip starts automatically once the port is free")
	}
	return p
}

// behindNAT reports whether the managers see this node at an address that its machine does not have (Foreign). It is
// false if the machine lacks the address that the node advertises, and either had it before or is seen at it. That
// case belongs to the check for [problems.AddressGone].
func (r Reachability) behindNAT() bool {
	return r.Foreign.IsValid() && (r.Lacked == nil || !had(r.Lacked) && r.Lacked.Advertised != r.Foreign)
}
