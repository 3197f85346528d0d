package netconf

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/net/endpoint"
)

// resolvConf is the content of a resolv.conf.
type resolvConf struct{ servers, search, options []string }

// parseResolvConf reads a file as the C library does: the last list of domains counts, and all options.
func parseResolvConf(text string) (c resolvConf) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		switch f[0] {
		case "nameserver":
			c.servers = append(c.servers, f[1])
		case "search", "domain":
			c.search = f[1:]
		case "options":
			c.options = append(c.options, f[1:]...)
		}
	}
	return c
}

// planResolvConf takes each part from the user if it is given, and else from the node. On networks
// with names the only server is the node's resolver, which forwards to the user's servers.
func planResolvConf(node resolvConf, user endpoint.ResolverConfig, at endpoint.Attachment) resolvConf {
	c := resolvConf{servers: at.Nameserver, search: orElse(user.Search, node.search), options: orElse(user.Options, node.options)}
	named := len(at.Overlays) > 0 || at.OnUserDefined()
	if !named && len(user.Nameservers) > 0 {
		c.servers = nil
		for _, a := range user.Nameservers {
			c.servers = append(c.servers, a.String())
		}
	}
	if len(c.servers) == 0 {
		c.servers = slices.DeleteFunc(slices.Clone(node.servers), func(s string) bool {
			a, err := netip.ParseAddr(s)
			return err != nil || a.IsLoopback() && at.Namespace != ""
		})
	}
	if named && !slices.ContainsFunc(c.options, func(o string) bool { return strings.HasPrefix(o, "ndots:") }) {
		// A name without a dot is looked up as a service before search domains are tried.
		c.options = append(slices.Clip(c.options), "ndots:0")
	}
	return c
}

func (c resolvConf) text() []byte {
	var b bytes.Buffer
	for _, s := range c.servers {
		fmt.Fprintf(&b, "nameserver %s\n", s)
	}
	if len(c.search) > 0 && c.search[0] != "." {
		fmt.Fprintf(&b, "search %s\n", strings.Join(c.search, " "))
	}
	if len(c.options) > 0 {
		fmt.Fprintf(&b, "options %s\n", strings.Join(c.options, " "))
	}
	return b.Bytes()
}

// orElse returns list, or other if list is empty.
func orElse[T any](list, other []T) []T {
	if len(list) == 0 {
		return other
	}
	return list
}

// ResolvConf returns a container's resolv.conf, given the node's and the user's settings.
func ResolvConf(node []byte, user endpoint.ResolverConfig, at endpoint.Attachment) []byte {
	return planResolvConf(parseResolvConf(string(node)), user, at).text()
}

// ResolvOverride returns the defaults, with each list replaced that the container has of its own.
func ResolvOverride(defaults endpoint.ResolverConfig, h *container.HostConfig) endpoint.ResolverConfig {
	return endpoint.ResolverConfig{
		Nameservers: orElse(h.DNS, defaults.Nameservers),
		Search:      orElse(h.DNSSearch, defaults.Search),
		Options:     orElse(h.DNSOptions, defaults.Options),
	}
}
