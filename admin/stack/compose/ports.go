package compose

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/docker/cli/cli/compose/template"
	"github.com/moby/moby/api/types/network"
)

// maxPorts limits the ports of all services. The loader makes an entry for each port of a range.
const maxPorts = 20_000

// checkPorts warns of the addresses in ports, which the loader drops, and refuses too many ports.
// It leaves other mistakes to the loader.
func (r *reader) checkPorts(file map[string]any) error {
	count := 0
	services, _ := file["services"].(map[string]any)
	for name, s := range services {
		service, _ := s.(map[string]any)
		ports, _ := service["ports"].([]any)
		for _, p := range ports {
			short, _ := p.(string)
			short, _ = template.Substitute(short, r.variable)
			address, n := splitPorts(short)
			if count += n; count > maxPorts {
				return fmt.Errorf("service %s: the stack publishes more than %d ports", name, maxPorts)
			}
			if address.IsValid() && !address.IsUnspecified() {
				r.out.Warnings = append(r.out.Warnings, fmt.Sprintf(
					"service %s: ports: %s will be open on all addresses of every node, because a service cannot listen on %s only", name, short, address))
			}
		}
	}
	return nil
}

// splitPorts returns the address and the number of ports of [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL].
func splitPorts(short string) (address netip.Addr, count int) {
	rest, _, _ := strings.Cut(short, "/")
	count = 1
	for range 2 {
		i := strings.LastIndexByte(rest, ':')
		if ports, err := network.ParsePortRange(rest[i+1:]); err == nil {
			count = max(count, int(ports.End())-int(ports.Start())+1)
		}
		rest = rest[:max(i, 0)]
	}
	address, _ = netip.ParseAddr(strings.Trim(rest, "[]"))
	return address, count
}
