package netconf

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"skep/exec/containers/record"
	"skep/exec/runspec"
	"skep/net/endpoint"
)

// HostGateway stands for the node's address in --add-host.
const HostGateway = "host-gateway"

// SplitExtraHost splits "name:address" or "name=address".
func SplitExtraHost(extra string) (name, ip string) {
	i := strings.IndexAny(extra, ":=")
	if i < 0 {
		return extra, ""
	}
	return extra[:i], strings.Trim(extra[i+1:], "[]")
}

// Hosts returns the container's file hosts. On the node's network that is the node's, unless the
// user has added hosts: they could not override its lines.
func Hosts(r *record.Container, at endpoint.Attachment) []byte {
	if r.Host.NetworkMode.IsHost() && len(r.Host.ExtraHosts) == 0 {
		if node, err := os.ReadFile("/etc/hosts"); err == nil {
			return node
		}
	}
	var b bytes.Buffer
	b.WriteString("127.0.0.1\tlocalhost\n")
	if !r.DisablesIPv6() {
		b.WriteString("::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\nff00::\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n")
	}
	for _, extra := range r.Host.ExtraHosts {
		name, ip := SplitExtraHost(extra)
		if ip == HostGateway {
			ip = at.Gateway
			if r.Host.NetworkMode.IsHost() {
				ip = "127.0.0.1"
			}
		}
		if ip != "" {
			fmt.Fprintf(&b, "%s\t%s\n", ip, name)
		}
	}
	for _, p := range ownAddresses(at) {
		if p.Addr().Is4() || !r.DisablesIPv6() {
			fmt.Fprintf(&b, "%s\t%s\n", p.Addr(), ownNames(r))
		}
	}
	for _, o := range at.Overlays {
		// An alias is any text of a client, and must not begin a line of its own.
		names := slices.DeleteFunc(slices.Clone(o.OwnNames), func(name string) bool { return strings.ContainsAny(name, " \t\r\n#") })
		for _, p := range o.Addresses {
			if len(names) > 0 && (p.Addr().Is4() || !r.DisablesIPv6()) {
				fmt.Fprintf(&b, "%s\t%s\n", p.Addr(), strings.Join(names, " "))
			}
		}
	}
	return b.Bytes()
}

// ownNames returns the container's full host name and, if that has dots, its first label.
func ownNames(r *record.Container) string {
	full := runspec.Hostname(r.ID, &r.Config)
	if r.Config.Domainname != "" {
		full += "." + r.Config.Domainname
	}
	if short, _, dotted := strings.Cut(full, "."); dotted {
		return full + " " + short
	}
	return full
}

// ownAddresses returns the addresses that the file hosts gives the container's name: those
// on networks with names, or else the one on the default bridge. Those in the routing mesh have no
// names.
func ownAddresses(at endpoint.Attachment) []netip.Prefix {
	var own []netip.Prefix
	for _, o := range at.Overlays {
		if !o.Ingress {
			own = append(own, o.Addresses...)
		}
	}
	for _, l := range at.Locals {
		if d, ok := at.DeviceOn(l.Network); ok && l.UserDefined() {
			own = append(own, d.Addresses...)
		}
	}
	if p, err := netip.ParsePrefix(at.Address); err == nil && len(own) == 0 {
		own = append(own, p)
	}
	return own
}
