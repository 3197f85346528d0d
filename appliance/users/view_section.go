package users

import (
	"net"
	"slices"
	"strings"

	"skep/admin/config"
	"skep/pki"
)

// The admin section of a node's file says where its API listens, and with which certificates. The swarm has such
// settings, too, and sends them to the node as a [View]. This file converts in both directions: Extend adds a view to
// the section, and readSection extracts from a manager's section the settings that the swarm can adopt.

// Extend returns the admin section of a node file with the view's settings added. The file's own settings take
// precedence, because existing Docker contexts rely on them. If the view adds a TCP listener, port is its port.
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
	canListen := listens || mayOpen
	if trusted == "" || !canListen {
		return a, "" // there is no authority to add, or no listener to use it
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
	// The file has neither a listener nor certificates, so the swarm supplies both.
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
	// ServerCA is the authority that signs the node's certificate, with its key.
	ServerCA []byte
	// Proof has the certificates by which clients recognise the node: that authority's, and the node's own.
	Proof []string
	// ClientCAs sign the certificates of users. Hosts are further names for the node's certificate.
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
		isAPIPort := l.Network == "tcp" && port == s.Port
		onAllAddresses := host == "" || net.ParseIP(host).IsUnspecified()
		return isAPIPort && onAllAddresses
	})
	return s, err
}
