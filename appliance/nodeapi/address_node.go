package nodeapi

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"skep/admin/config"
	"skep/admin/problems"
	"skep/pki"
)

// Problems returns the problems of the addresses that are assigned to this node.
func (n AddressNode) Problems() (all []problems.Problem) {
	troubles := n.Troubles()
	for _, a := range slices.SortedFunc(maps.Keys(troubles), netip.Addr.Compare) {
		all = append(all, problems.New(problems.AddressFault, a.String(), troubles[a]).WithHint("skep address ls"))
	}
	return all
}

// noAPI returns why a client cannot reach and verify a node's admin API at a floating address. A node that
// does not listen on TCP at all is not expected to answer.
func noAPI(c config.Admin, a netip.Addr) string {
	tcp := slices.DeleteFunc(slices.Clone(c.Listen), func(l config.Listener) bool { return l.Network != "tcp" })
	switch {
	case len(tcp) == 0:
		return ""
	case !slices.ContainsFunc(tcp, onAllAddresses):
		return "the admin API listens on one address only, and not on the floating IP: use tcp://:PORT in admin.listen"
	case c.TLS.ServerCA != "": // it issues a certificate for the address that the client has connected to
		return ""
	case c.TLS.Cert == "":
		return "the admin API has a self-signed certificate, which differs from node to node: set admin.tls.server_ca"
	case !covers(c.TLS.Cert, a):
		return "the certificate in admin.tls.cert does not cover the address: clients must use a name that it covers"
	}
	return ""
}

// onAllAddresses is also true for 0.0.0.0, with which Go listens on both families.
func onAllAddresses(l config.Listener) bool {
	host, _, _ := net.SplitHostPort(l.Address)
	a, _ := netip.ParseAddr(host)
	return host == "" || a.IsUnspecified()
}

func covers(cert config.Material, a netip.Addr) bool {
	text, err := cert.Certificates()
	if err != nil {
		return false
	}
	chain, err := pki.ParseChain(text)
	return err == nil && len(chain) > 0 && chain[0].VerifyHostname(a.String()) == nil
}
