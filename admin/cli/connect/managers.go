package connect

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/cli/context/store"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
)

// Fields of a context's metadata. Docker keeps them and does not use them.
const (
	// HostsField has the further managers that the user named, such as tcp://10.0.0.2:2376.
	HostsField = "SkepHosts"
	// learnedField has the managers that a manager last reported.
	learnedField = "SkepManagers"
	// swarmField has a [record].
	swarmField = "SkepSwarm"
)

// Listed returns the addresses in a field of a context's metadata.
func Listed(meta store.Metadata, field string) []string {
	values, _ := fieldsOf(meta)[field].([]any)
	var hosts []string
	for _, v := range values {
		if host, _ := v.(string); strings.HasPrefix(host, "tcp://") {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// Managers returns host, followed by the context's other managers. It leaves out a demoted manager over ssh, where no
// handshake checks the role.
func (s *Swarm) Managers(host string) []string {
	return slices.DeleteFunc(config.Union([]string{host}, s.Hosts()...), func(host string) bool {
		return s.known().isFormerManager(host) && IsSSH(host)
	})
}

// AddressesOf returns the managers' addresses for a context with that host. There
// are none if the host is on loopback: it is then a tunnel or a forwarded port, and
// the swarm's addresses may mean other machines here.
func AddressesOf(peers []swarm.Peer, host string) []string {
	address, isTCP := strings.CutPrefix(host, "tcp://")
	name, port, err := net.SplitHostPort(address)
	if !isTCP || err != nil || isLoopback(name) {
		return nil
	}
	var hosts []string
	for _, p := range peers {
		if at, _, err := net.SplitHostPort(p.Addr); err == nil && !isLoopback(at) {
			hosts = append(hosts, "tcp://"+net.JoinHostPort(at, port))
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// isLoopback reports whether a connection to a host stays on this machine.
func isLoopback(name string) bool {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	return name == "" || strings.HasSuffix("."+strings.ToLower(strings.TrimSuffix(name, ".")), ".localhost")
}
