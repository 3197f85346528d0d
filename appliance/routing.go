package appliance

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"skep/appliance/membership/address"
	"skep/net/link"
)

// machineLinks reads the machine's links and routes, and tells them from those that the node made.
type machineLinks struct {
	// scope is in the names of the node's devices.
	scope   string
	network *netStack
	// unlocked is [member.unlocked].
	unlocked *atomic.Bool
	logger   *slog.Logger
}

// list returns the machine's network links, without those that the node made.
func (l *machineLinks) list() ([]address.Link, error) {
	return address.MachineLinks(l.owns)
}

func (l *machineLinks) owns(name string) bool {
	return strings.Contains(name, l.scope) || l.network.Own != nil && l.network.Own.HasBridge(name)
}

// hides is [machineLinks.owns] for requests, which may come while the networks are being opened.
func (l *machineLinks) hides(name string) bool {
	if l.unlocked.Load() {
		return l.owns(name)
	}
	return strings.Contains(name, l.scope)
}

// routing returns the machine's routes, without those to the node's own bridges.
func (l *machineLinks) routing() link.Routing {
	r, err := link.ReadRouting(l.owns)
	if err != nil {
		l.logger.Warn("could not read the machine's routes", "err", err)
	}
	return r
}

// withoutIPv4 is [onlyIPv6], but also reports true on a private network that has only IPv6.
func (l *machineLinks) withoutIPv4() bool {
	r := l.routing()
	onlySubnets6 := len(r.Subnets) > 0 && !slices.ContainsFunc(r.Subnets, func(p netip.Prefix) bool { return p.Addr().Is4() })
	return !r.Default4 && (onlySubnets6 || onlyIPv6())
}

// onlyIPv6 reports whether the machine reaches the internet by nothing else. After an error it reports false. It runs
// at each start of a container, so the cheap questions come first.
func onlyIPv6() bool {
	if uplink, err := link.DefaultDevice(); err != nil || uplink != nil {
		return false
	}
	// A default route is not enough, because the router of an isolated network may announce one.
	if !link.HasPublicIPv6() {
		return false
	}
	r, _ := link.ReadRouting(func(string) bool { return false })
	return r.Default6 && !r.Default4
}
