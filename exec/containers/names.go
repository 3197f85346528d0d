package containers

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"skep/exec/runspec"
	"skep/net/endpoint"
)

// writeNames writes the container's hostname, hosts and resolv.conf.
func (e *Engine) writeNames(r *record, at endpoint.Attachment) error {
	dir := e.dir(r.ID)
	resolv, err := e.resolver(r, at)
	if err != nil {
		return err
	}
	named := r
	if len(r.Host.ExtraHosts) == 0 {
		named = e.networkOwner(r)
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "hostname"), []byte(runspec.Hostname(r.ID, &r.Config)+"\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "hosts"), hosts(named, at), 0o644),
		os.WriteFile(filepath.Join(dir, "resolv.conf"), resolv, 0o644),
	)
}

// networkOwner returns the container whose network r shares, or else r.
func (e *Engine) networkOwner(r *record) *record {
	if mode := r.Host.NetworkMode; mode.IsContainer() {
		if other, err := e.find(mode.ConnectedContainer()); err == nil {
			return new(other.rec())
		}
	}
	return r
}

// hosts returns the container's file hosts. On the node's network that is the node's, unless the
// user has added hosts: they could not override its lines.
func hosts(r *record, at endpoint.Attachment) []byte {
	if r.Host.NetworkMode.IsHost() && len(r.Host.ExtraHosts) == 0 {
		if node, err := os.ReadFile("/etc/hosts"); err == nil {
			return node
		}
	}
	var b bytes.Buffer
	b.WriteString("127.0.0.1\tlocalhost\n")
	if !r.disablesIPv6() {
		b.WriteString("::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\nff00::\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n")
	}
	for _, extra := range r.Host.ExtraHosts {
		name, ip := splitExtraHost(extra)
		if ip == hostGateway {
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
		if p.Addr().Is4() || !r.disablesIPv6() {
			fmt.Fprintf(&b, "%s\t%s\n", p.Addr(), r.ownNames())
		}
	}
	return b.Bytes()
}

// ownNames returns the container's full host name and, if that has dots, its first label.
func (r *record) ownNames() string {
	full := runspec.Hostname(r.ID, &r.Config)
	if r.Config.Domainname != "" {
		full += "." + r.Config.Domainname
	}
	if short, _, dotted := strings.Cut(full, "."); dotted {
		return full + " " + short
	}
	return full
}

// disablesIPv6 reports whether the container turns IPv6 off for all of its interfaces.
func (r *record) disablesIPv6() bool { return r.Host.Sysctls["net.ipv6.conf.all.disable_ipv6"] == "1" }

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
