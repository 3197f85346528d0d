package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/network"

	"skep/store/labelspec"
)

// maxPorts limits the ports of all services. The loader makes an entry for each port of a range.
const maxPorts = 20_000

// binding is an entry of ports in its parts.
type binding struct{ address, published, target, protocol string }

// takeAddresses moves the addresses out of a service's ports, because the loader drops them.
func (r *reader) takeAddresses(service map[string]any, at keyPath) {
	list, ok := service["ports"].([]any)
	if !ok {
		return // the schema refuses it
	}
	bound, seen, kept := map[string][]string{}, map[string]bool{}, []any{}
	for _, item := range list {
		here := at.to(itemKey(item))
		b, rest := r.splitPort(item, here)
		if r.ports += max(count(b.published), count(b.target)); r.ports > maxPorts {
			r.fail(at, "the stack publishes more than %d ports", maxPorts)
			return
		}
		r.bind(bound, b, here)
		if key := fmt.Sprint(rest); !seen[key] {
			seen[key], kept = true, append(kept, rest)
		}
	}
	service["ports"] = kept
	if r.addresses[at[1]] == nil {
		r.addresses[at[1]] = map[string][]string{}
	}
	maps.Copy(r.addresses[at[1]], bound)
}

// splitPort returns the parts of an entry, and the entry without its address. The short form is
// [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL].
func (r *reader) splitPort(item any, at keyPath) (b binding, rest any) {
	if long := section(item); long != nil {
		return r.splitLongPort(long, at), long
	}
	short, protocol, _ := strings.Cut(text(item), "/")
	parts := strings.Split(short, ":")
	n := len(parts)
	b.target, b.protocol = parts[n-1], protocol
	if n > 1 {
		b.published = parts[n-2]
	}
	if count(b.target) == 0 || b.published != "" && count(b.published) == 0 {
		r.fail(at, "%.100q is not [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]", text(item))
	}
	if n < 3 {
		return b, item
	}
	b.address = strings.Join(parts[:n-2], ":")
	return b, strings.TrimPrefix(text(item)[len(b.address)+1:], ":")
}

func (r *reader) splitLongPort(long map[string]any, at keyPath) binding {
	b := binding{text(long["host_ip"]), text(long["published"]), text(long["target"]), text(long["protocol"])}
	delete(long, "host_ip")
	if b.published == "" {
		delete(long, "published")
	}
	if ports, err := network.ParsePortRange(b.published); err == nil {
		if count(b.published) > 1 {
			r.warn(at.to("published"), "the first port of the range is taken")
		}
		long["published"], b.published = int(ports.Start()), fmt.Sprint(ports.Start())
	}
	return b
}

// count returns the number of ports in a range, or 0 if it is none.
func count(ports string) int {
	all, err := network.ParsePortRange(ports)
	if err != nil {
		return 0
	}
	return int(all.End()) - int(all.Start()) + 1
}

// bind notes the address of each published port. A port without one gets an empty entry, which
// replaces that of an earlier file.
func (r *reader) bind(bound map[string][]string, b binding, at keyPath) {
	address, err := netip.ParseAddr(strings.Trim(cmp.Or(b.address, "0.0.0.0"), "[]"))
	if err != nil {
		r.fail(at, "%.100q is not an IP address", b.address)
		return
	}
	ports, err := network.ParsePortRange(b.published)
	if err != nil || ports.Start() == 0 {
		if !address.IsUnspecified() && (err == nil || b.published == "") { // a wrong number is named elsewhere
			r.refuse(at, "a port answers at "+b.address+" alone only if you give its published number")
		}
		return
	}
	for i := range count(b.published) {
		port := ports.Start() + uint16(i)
		key := portKey(uint32(port), b.protocol)
		list := bound[key]
		if !address.IsUnspecified() {
			list = append(list, netip.AddrPortFrom(address, port).String()+strings.TrimLeft(key, "0123456789"))
		}
		bound[key] = list
	}
}

func portKey(port uint32, protocol string) string {
	return strings.TrimSuffix(fmt.Sprint(port, "/", cmp.Or(strings.ToLower(protocol), "tcp")), "/tcp")
}

// labelAddresses binds the ports that a service has in the end to their addresses.
func (r *reader) labelAddresses(s *types.ServiceConfig, at keyPath) {
	var list []string
	s.Ports = unique(s.Ports)
	for _, p := range s.Ports {
		list = append(list, r.addresses[s.Name][portKey(p.Published, p.Protocol)]...)
	}
	slices.Sort(list)
	r.label(&s.Deploy.Labels, labelspec.PublishAddress, joined(slices.Compact(list)), at.to("ports"))
}
