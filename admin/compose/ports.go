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

	"skep/store/warning"
)

// maxPorts limits the ports of all services. The loader makes an entry for each port of a range.
const maxPorts = 20_000

// binding is an entry of ports, split into its parts.
type binding struct{ address, published, target, protocol string }

// portAddresses collects the addresses that published ports are bound to.
type portAddresses struct {
	*report
	// byService has the addresses by service and published port.
	byService map[string]map[string][]string
	// ports counts those of all services.
	ports int
}

// rename applies the renames of [fitServices]. written is its result.
func (r *portAddresses) rename(written map[string]string) {
	for fit, name := range written {
		r.byService[fit] = r.byService[name]
	}
}

// takeAddresses moves the addresses out of a service's ports, because the loader drops them.
func (r *portAddresses) takeAddresses(service map[string]any, at keyPath) {
	list, ok := service["ports"].([]any)
	if !ok {
		return // the schema refuses it
	}
	bound := map[string][]string{}
	seen := map[string]bool{}
	kept := []any{}
	for _, item := range list {
		here := at.to(itemKey(item))
		b, rest := r.splitPort(item, here)
		r.ports += max(count(b.published), count(b.target))
		if r.ports > maxPorts {
			r.fail(at, "the stack publishes more than %d ports", maxPorts)
			return
		}
		r.bind(bound, b, here)
		if key := fmt.Sprint(rest); !seen[key] {
			seen[key] = true
			kept = append(kept, rest)
		}
	}
	service["ports"] = kept
	if r.byService[at[1]] == nil {
		r.byService[at[1]] = map[string][]string{}
	}
	maps.Copy(r.byService[at[1]], bound)
}

// splitPort returns the parts of an entry, and the entry without its address. The short form is
// [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL].
func (r *portAddresses) splitPort(item any, at keyPath) (b binding, rest any) {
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

func (r *portAddresses) splitLongPort(long map[string]any, at keyPath) binding {
	b := binding{text(long["host_ip"]), text(long["published"]), text(long["target"]), text(long["protocol"])}
	delete(long, "host_ip")
	if b.published == "" {
		delete(long, "published")
	}
	if ports, err := network.ParsePortRange(b.published); err == nil {
		if count(b.published) > 1 {
			r.warn(at.to("published"), warning.PortRangeCut, "only the first port of the range is published")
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
func (r *portAddresses) bind(bound map[string][]string, b binding, at keyPath) {
	address, err := netip.ParseAddr(strings.Trim(cmp.Or(b.address, "0.0.0.0"), "[]"))
	if err != nil {
		r.fail(at, "%.100q is not an IP address", b.address)
		return
	}
	ports, err := network.ParsePortRange(b.published)
	if err != nil || ports.Start() == 0 {
		if !address.IsUnspecified() && (err == nil || b.published == "") { // a wrong number is named elsewhere
			r.rejectInProject(at, "to bind a port to "+b.address+", specify its published port number")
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

// labelFor returns the value of the label that binds a service's ports to their addresses. It covers only the ports
// that remain after all files are merged.
func (r *portAddresses) labelFor(s *types.ServiceConfig) string {
	var list []string
	for _, p := range s.Ports {
		list = append(list, r.byService[s.Name][portKey(p.Published, p.Protocol)]...)
	}
	slices.Sort(list)
	return joined(slices.Compact(list))
}
