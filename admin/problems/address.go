package problems

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"skep/store/tunnel"
)

// Address is an advertised address that the machine does not have. That is no fault behind a router
// that forwards it.
type Address struct {
	Advertised netip.Addr
	// Card is the network card that had it, if one is known to.
	Card string
	// Fixed is set if the user has given the address itself, and not a card or nothing.
	Fixed bool
	// Instead is the address that has taken its place on the card. Other is any that the machine has.
	Instead, Other netip.Addr
	// InFile is set if the node file has the address. File is the path of that, if it can be edited there.
	InFile bool
	File   string
}

// had reports whether the address was once the machine's own. A node chooses no other by itself.
func (a *Address) had() bool { return a.Card != "" || !a.Fixed }

// isRouters reports whether the address is evidently that of a router, which forwards ports to this machine.
func (a *Address) isRouters() bool {
	return a != nil && !a.had() && tunnel.IsPublic(a.Advertised) && !tunnel.IsPublic(a.Other)
}

// routerAdvice is for a node that has lost contact. Only its user can find out the router's address.
func (a *Address) routerAdvice() []string {
	if !a.isRouters() {
		return nil
	}
	return []string{fmt.Sprintf("if the public address of this node's NAT router is no longer %s, run here: skep swarm readdress --advertise-addr NEW; and on the other nodes: skep swarm readdress --manager NEW", a.Advertised)}
}

// address finds a node whose address is gone.
func address(f Facts) []Problem {
	m, a := f.Machine, f.Machine.Address
	if a == nil || !a.had() && m.Gossip == "" && m.Alone == 0 {
		return nil
	}
	p := New(AddressGone, "", a.Advertised).WithDetails(a.routerAdvice()...)
	switch {
	case a.isRouters(): // the advice is among the details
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
	case a.File == "":
		p.Hint = fmt.Sprintf("echo 'swarm: {advertise: \"%s\"}' | skep node-file apply --patch -", a.Instead)
	default:
		old := strings.ReplaceAll(a.Advertised.String(), ".", `\.`)
		p.Hint = fmt.Sprintf(`sed -i 's/\b%s\b/%s/g' %s && systemctl restart skep`, old, a.Instead, quoted(a.File))
	}
	return []Problem{p}
}

// dataPort finds a node on which something else has the port of overlay networks.
func dataPort(f Facts) []Problem {
	if f.Machine.DataPort == 0 {
		return nil
	}
	port := f.Machine.DataPort
	return []Problem{New(DataPortTaken, "", port).
		WithHint(fmt.Sprintf("ss -lnup sport = :%d  # shows what uses the port; stop that program, or create the swarm again with another port: skep swarm init --data-path-port %d", port, port+1))}
}
