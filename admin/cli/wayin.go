package cli

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"

	"skep/admin/config"
	"skep/pki"
)

// wayIn is how a user with a new certificate reaches one running node, and what the node's file must gain for that.
type wayIn struct {
	// patch is the YAML to merge into the node file. It is empty if the file lacks nothing.
	patch string
	// proof has the certificates, in PEM, by which a client verifies the node.
	proof string
	// host is empty if the node listens on all of its addresses.
	host, port string
}

func (w wayIn) at(address string) string { return net.JoinHostPort(cmp.Or(w.host, address), w.port) }

// like returns s with the CAs and host names from the file of a node that has a server_ca.
func (s adminSection) like(keys adminKeys) adminSection {
	tls := keys.Admin.TLS
	s.serverCert, s.serverBundle = strings.Join(pki.CertificatesIn(tls.ServerCA), ""), strings.TrimSpace(tls.ServerCA)+"\n"
	s.otherCAs, s.otherHosts = pki.CertificatesIn(tls.ClientCA), keys.Admin.Hosts
	return s
}

// wayInto works out the patch that adds the admin section s to a node file with the settings keys. The patch only adds:
// existing clients know the node by its present certificate, and their own certificates must stay valid.
func (s adminSection) wayInto(keys adminKeys) (wayIn, error) {
	present, tls := keys.Admin, keys.Admin.TLS
	w := wayIn{port: s.port, proof: strings.Join(pki.CertificatesIn(tls.ServerCA+"\n"+tls.Cert), "")}
	trusted := pki.CertificatesIn(tls.ClientCA)
	switch isNew := tls.ClientCA+tls.ServerCA+tls.Cert == ""; {
	case isNew: // the file has no admin.tls, so it gets all of it, including what the other nodes have
		s.clientCA = strings.Join(config.Union(slices.Clone(s.otherCAs), s.clientCA), "")
		s.hosts = config.Union(slices.Clone(s.otherHosts), s.hosts...)
		w.patch, w.proof = s.tls(), s.serverCert
	case w.proof == "" || len(trusted) == 0:
		return w, errors.New("cannot add users, because admin.tls refers to files, or the node generates its own certificate. Sign the user's certificate with the CA in client_ca yourself, " +
			"or put the PEM text of client_ca, and of server_ca or cert, into the node file")
	case !slices.Contains(trusted, s.clientCA): // only the CA for users is missing
		w.patch = "  tls:\n    client_ca: |\n" + indented(strings.Join(trusted, "")+s.clientCA)
	}
	switch i := slices.IndexFunc(present.Listen, func(at string) bool { return strings.HasPrefix(at, "tcp://") }); {
	case i >= 0: // the node already listens on TCP
		w.host, w.port, _ = net.SplitHostPort(strings.TrimPrefix(present.Listen[i], "tcp://"))
		if net.ParseIP(w.host).IsUnspecified() {
			w.host = ""
		}
	case len(present.Listen) == 0: // a list replaces the default listeners, so it must include them
		w.patch += listLine("listen", s.listen())
	default:
		w.patch += listLine("listen", config.Union(present.Listen, "tcp://:"+s.port))
	}
	if hosts := config.Union(present.Hosts, s.hosts...); len(hosts) > len(present.Hosts) {
		w.patch += listLine("hosts", hosts)
	}
	if w.patch != "" {
		w.patch = "admin:\n" + w.patch
	}
	return w, nil
}
