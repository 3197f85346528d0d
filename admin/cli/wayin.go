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

// wayIn is how the holder of a new certificate reaches a running node.
type wayIn struct {
	// patch is what its node file lacks for that, if anything.
	patch string
	// proof has the certificates by which a client knows the node.
	proof string
	// host is empty if the node listens on all of its addresses.
	host, port string
}

func (w wayIn) at(address string) string { return net.JoinHostPort(cmp.Or(w.host, address), w.port) }

// like returns the section with the authorities and names of a node that has a server_ca.
func (s adminSection) like(keys adminKeys) adminSection {
	tls := keys.Admin.TLS
	s.serverCert, s.serverBundle = strings.Join(pki.CertificatesIn(tls.ServerCA), ""), strings.TrimSpace(tls.ServerCA)+"\n"
	s.otherCAs, s.otherHosts = pki.CertificatesIn(tls.ClientCA), keys.Admin.Hosts
	return s
}

// wayInto adds the section to what a node has. It takes nothing away: the node's clients know it by
// its present certificate, and theirs stay valid.
func (s adminSection) wayInto(keys adminKeys) (wayIn, error) {
	has, tls := keys.Admin, keys.Admin.TLS
	w := wayIn{port: s.port, proof: strings.Join(pki.CertificatesIn(tls.ServerCA+"\n"+tls.Cert), "")}
	trusted := pki.CertificatesIn(tls.ClientCA)
	switch isNew := tls.ClientCA+tls.ServerCA+tls.Cert == ""; {
	case isNew:
		s.clientCA, s.hosts = strings.Join(config.Union(slices.Clone(s.otherCAs), s.clientCA), ""), config.Union(slices.Clone(s.otherHosts), s.hosts...)
		w.patch, w.proof = s.tls(), s.serverCert
	case w.proof == "" || len(trusted) == 0:
		return w, errors.New("admin.tls names files, or leaves the node's certificate to the node. Have the authority of client_ca sign a certificate, " +
			"or put the text of client_ca and of server_ca or cert into the node file")
	case !slices.Contains(trusted, s.clientCA):
		w.patch = "  tls:\n    client_ca: |\n" + indented(strings.Join(trusted, "")+s.clientCA)
	}
	switch i := slices.IndexFunc(has.Listen, func(at string) bool { return strings.HasPrefix(at, "tcp://") }); {
	case i >= 0:
		w.host, w.port, _ = net.SplitHostPort(strings.TrimPrefix(has.Listen[i], "tcp://"))
		if net.ParseIP(w.host).IsUnspecified() {
			w.host = ""
		}
	case len(has.Listen) == 0:
		w.patch += listLine("listen", s.listen())
	default:
		w.patch += listLine("listen", config.Union(has.Listen, "tcp://:"+s.port))
	}
	if hosts := config.Union(has.Hosts, s.hosts...); len(hosts) > len(has.Hosts) {
		w.patch += listLine("hosts", hosts)
	}
	if w.patch != "" {
		w.patch = "admin:\n" + w.patch
	}
	return w, nil
}
