package users

import (
	"net"
	"slices"
	"strings"

	"skep/admin/config"
	"skep/pki"
)

// Extend returns the admin section of a node file with what the view adds to it. What the file has
// stays, because contexts that exist rely on it. The port is that of a listener which the file lacks,
// or empty.
func (v View) Extend(a config.Admin) (_ config.Admin, port string) {
	if a.LocalExecOnly {
		// Such a node does not trust the managers, who could sign an admin's certificate for themselves.
		return a, ""
	}
	a.Hosts = config.Union(slices.Clone(a.Hosts), v.Hosts...)
	trusted := v.Authority
	if a.TLS.ClientCA == "" {
		trusted += strings.Join(v.ClientCAs, "")
	}
	_, listens := tcpPort(a)
	// A file with certificates and no listener is that of an admin who has closed the port.
	mayOpen := v.Port != "" && a.TLS == config.Admin{}.TLS
	if trusted == "" || !listens && !mayOpen {
		return a, ""
	}
	if a.TLS.ClientCA != "" {
		own, err := a.TLS.ClientCA.Certificates()
		if err != nil {
			return a, "" // the node reports that when it reads the section
		}
		trusted = string(own) + trusted
	}
	a.TLS.ClientCA = config.Material(trusted)
	if listens {
		return a, ""
	}
	a.Listen = append(slices.Clone(a.Listen), config.Listener{Network: "tcp", Address: ":" + v.Port})
	a.TLS.ServerCA, a.TLS.Cert, a.TLS.Key = config.Material(v.ServerCA), config.Material(v.Cert), config.Material(v.Key)
	return a, v.Port
}

// tcpPort returns the port of the first listener on TCP.
func tcpPort(a config.Admin) (port string, listens bool) {
	i := slices.IndexFunc(a.Listen, func(l config.Listener) bool { return l.Network == "tcp" })
	if i < 0 {
		return "", false
	}
	_, port, _ = net.SplitHostPort(a.Listen[i].Address)
	return port, true
}

// section is what the swarm can take over from a manager's node file.
type section struct {
	// ServerCA has a certificate and its key. Proof has the certificates by which clients know the node.
	ServerCA         []byte
	Proof            []string
	ClientCAs, Hosts []string
	// Port is empty if the file has no listener on TCP.
	Port string
	// Everywhere is set if that listener is on all addresses.
	Everywhere bool
}

// readSection returns an error if a file that the section names cannot be read.
func readSection(a config.Admin) (s section, err error) {
	read := func(m config.Material) (text []byte) {
		if m != "" && err == nil {
			text, err = m.Read()
		}
		return text
	}
	s.ServerCA = read(a.TLS.ServerCA)
	s.Proof = append(pki.CertificatesIn(s.ServerCA), pki.CertificatesIn(read(a.TLS.Cert))...)
	s.ClientCAs = pki.CertificatesIn(read(a.TLS.ClientCA))
	s.Hosts = a.Hosts
	s.Port, _ = tcpPort(a)
	s.Everywhere = slices.ContainsFunc(a.Listen, func(l config.Listener) bool {
		host, port, _ := net.SplitHostPort(l.Address)
		return l.Network == "tcp" && port == s.Port && (host == "" || net.ParseIP(host).IsUnspecified())
	})
	return s, err
}
