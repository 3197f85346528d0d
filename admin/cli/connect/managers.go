package connect

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/store"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
)

// Fields of a context's metadata. Docker keeps them and does not use them. Each is
// a list of addresses such as tcp://10.0.0.2:2376.
const (
	// HostsField has the further managers that the user named.
	HostsField = "SkepHosts"
	// learnedField has the managers that a manager last reported.
	learnedField = "SkepManagers"
)

// Listed returns the addresses in a field of a context's metadata.
func Listed(meta store.Metadata, field string) []string {
	c, _ := meta.Metadata.(command.DockerContext)
	values, _ := c.AdditionalFields[field].([]any)
	var hosts []string
	for _, v := range values {
		if host, _ := v.(string); strings.HasPrefix(host, "tcp://") {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// Managers returns the host of the command line, followed by the other managers that its context knows.
func Managers(cli command.Cli) []string {
	host := cli.DockerEndpoint().Host
	meta, _ := cli.ContextStore().GetMetadata(cli.CurrentContext()) // the host was read from it
	return append([]string{host}, othersOf(meta, host)...)
}

// othersOf returns a context's managers without the one at host. Those that the user has named come first.
func othersOf(meta store.Metadata, host string) []string {
	all := config.Union(Listed(meta, HostsField), Listed(meta, learnedField)...)
	return slices.DeleteFunc(all, func(other string) bool { return other == host })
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

// learn stores the managers' addresses in a context, if they have changed.
func learn(s store.Store, name string, hosts []string) error {
	meta, err := s.GetMetadata(name)
	if err != nil || len(hosts) == 0 || slices.Equal(hosts, Listed(meta, learnedField)) {
		return err
	}
	c, err := command.GetDockerContext(meta)
	if err != nil {
		return err
	}
	if c.AdditionalFields == nil {
		c.AdditionalFields = map[string]any{}
	}
	c.AdditionalFields[learnedField] = hosts
	meta.Metadata = c
	return s.CreateOrUpdate(meta)
}
