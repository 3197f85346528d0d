package containers

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/appliance/base"
	"skep/exec/runspec"
)

// writeNames writes the container's hostname, hosts and resolv.conf.
func (e *Engine) writeNames(r *record, at base.Attachment) error {
	dir := e.dir(r.ID)
	host := runspec.Hostname(r.ID, &r.Config)
	resolv, err := resolver(&r.Host, at)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "hostname"), []byte(host+"\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "hosts"), hosts(r, at, host), 0o644),
		os.WriteFile(filepath.Join(dir, "resolv.conf"), resolv, 0o644),
	)
}

func hosts(r *record, at base.Attachment, host string) []byte {
	var b bytes.Buffer
	b.WriteString("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\nff00::\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n")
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
	names := host
	if d := r.Config.Domainname; d != "" {
		names = host + "." + d + " " + host
	}
	for _, p := range ownAddresses(at) {
		fmt.Fprintf(&b, "%s\t%s\n", p.Addr(), names)
	}
	return b.Bytes()
}

// ownAddresses returns the addresses that the file hosts gives the container's name: those
// on networks with names, or else the one on the default bridge. Those in the routing mesh have no
// names.
func ownAddresses(at base.Attachment) []netip.Prefix {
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

// resolver returns the container's resolv.conf: with the user's servers, else those of its
// network, else those of the node without its loopback addresses. On networks with names
// it has only the node's resolver, which forwards to the user's servers.
func resolver(h *container.HostConfig, at base.Attachment) ([]byte, error) {
	node, err := os.ReadFile("/etc/resolv.conf")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read node's resolver: %w", err)
	}
	var servers, search, options []string
	named := len(at.Overlays) > 0 || at.OnUserDefined()
	if !named {
		for _, a := range h.DNS {
			servers = append(servers, a.String())
		}
	}
	if len(servers) == 0 {
		servers = append(servers, at.Nameserver...)
	}
	own := at.Namespace == ""
	mine := len(servers) == 0
	for line := range strings.Lines(string(node)) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		switch f[0] {
		case "nameserver":
			ip, err := netip.ParseAddr(f[1])
			if mine && err == nil && (own || !ip.IsLoopback()) {
				servers = append(servers, f[1])
			}
		case "search":
			search = f[1:]
		case "options":
			options = f[1:]
		}
	}
	switch {
	case len(at.Search) > 0:
		search = at.Search
	case len(h.DNSSearch) > 0:
		search = h.DNSSearch
	}
	switch {
	case len(at.Options) > 0:
		options = at.Options
	case len(h.DNSOptions) > 0:
		options = h.DNSOptions
	case named:
		// A name without a dot is looked up as a service before search domains are tried.
		options = []string{"ndots:0"}
	}
	var b bytes.Buffer
	for _, s := range servers {
		fmt.Fprintf(&b, "nameserver %s\n", s)
	}
	if len(search) > 0 && search[0] != "." {
		fmt.Fprintf(&b, "search %s\n", strings.Join(search, " "))
	}
	if len(options) > 0 {
		fmt.Fprintf(&b, "options %s\n", strings.Join(options, " "))
	}
	return b.Bytes(), nil
}
