package problems

import (
	"fmt"
	"net/netip"
	"strings"
)

// Address is an advertised address that the machine does not have. That is no fault behind a router
// that forwards it.
type Address struct {
	Advertised netip.Addr
	// Had is set if the machine had it while the node ran.
	Had bool
	// Instead is the machine's address that is most like it, if it has any.
	Instead netip.Addr
	// InFile is set if the node file has the address. File is the path of that, if it can be edited there.
	InFile bool
	File   string
}

// address finds a node whose address is gone.
func address(f Facts) []Problem {
	m, a := f.Machine, f.Machine.Address
	if a == nil || !a.Had && m.Gossip == "" && m.Alone == 0 {
		return nil
	}
	p := New(AddressGone, "", a.Advertised)
	switch {
	case !a.Instead.IsValid():
		p.Hint = "ip address  # the machine has no address"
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
		WithHint(fmt.Sprintf("ss -lnup sport = :%d  # shows what has it; stop that, or make the swarm anew with another port: skep swarm init --data-path-port %d", port, port+1))}
}
