package labelspec

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
)

// maxBindings is the most items of [PublishAddress]. They go to the nodes as one fact.
const maxBindings = 1024

// Binding is an address at which a published port answers. An unspecified address stands for all
// addresses of its family.
type Binding struct {
	Address netip.Addr
	Port    uint16
	UDP     bool `cbor:",omitempty"`
}

func (b Binding) String() string {
	text := netip.AddrPortFrom(b.Address, b.Port).String()
	if b.UDP {
		text += "/udp"
	}
	return text
}

// Of reports whether b is about a port.
func (b Binding) Of(p swarm.PortConfig) bool {
	protocol := network.TCP
	if b.UDP {
		protocol = network.UDP
	}
	return uint32(b.Port) == p.PublishedPort && protocol == cmp.Or(p.Protocol, network.TCP)
}

// Addresses returns the addresses that a port is limited to; nil if it is not limited.
func Addresses(bindings []Binding, p swarm.PortConfig) (addresses []netip.Addr) {
	for _, b := range bindings {
		if b.Of(p) {
			addresses = append(addresses, b.Address)
		}
	}
	return addresses
}

// Bindings returns what [PublishAddress] says among a service's labels, sorted. No item includes another.
func Bindings(labels map[string]string) ([]Binding, error) {
	all, err := appendList(nil, labels[PublishAddress], binding)
	if err == nil && len(all) > maxBindings {
		err = fmt.Errorf("it has %d items, but the limit is %d", len(all), maxBindings)
	}
	if err != nil {
		return nil, fmt.Errorf("label %s: %w", PublishAddress, err)
	}
	slices.SortFunc(all, func(x, y Binding) int {
		return cmp.Or(cmp.Compare(x.Port, y.Port), x.Address.Compare(y.Address), cmp.Compare(x.String(), y.String()))
	})
	var kept []Binding
	for _, b := range all { // an unspecified address is the first of its family
		if !slices.ContainsFunc(kept, b.within) {
			kept = append(kept, b)
		}
	}
	return kept, nil
}

func (b Binding) within(o Binding) bool {
	return b == o || b.Port == o.Port && b.UDP == o.UDP && o.Address.IsUnspecified() && b.Address.Is4() == o.Address.Is4()
}

func binding(item string) (Binding, error) {
	text, protocol, named := strings.Cut(item, "/")
	at, err := netip.ParseAddrPort(text)
	if err != nil || at.Port() == 0 || named && protocol != "tcp" && protocol != "udp" {
		return Binding{}, wrong(item, "ADDRESS:PUBLISHEDPORT[/udp], such as 127.0.0.1:8080 or [::1]:53/udp")
	}
	a := at.Addr().Unmap()
	if at.Addr().Zone() != "" || a.IsMulticast() || a.Is6() && a.IsLinkLocalUnicast() {
		return Binding{}, wrong(item, "an address that is neither multicast nor link-local on IPv6")
	}
	return Binding{Address: a, Port: at.Port(), UDP: protocol == "udp"}, nil
}
