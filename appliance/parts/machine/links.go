package machine

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"skep/appliance/membership/address"
	"skep/net/link"
)

// Links reads the machine's links and routes, and tells them from those that the node made.
type Links struct {
	// scope is in the names of the node's devices.
	scope string
	// hasBridge is set once the node's networks are open. Requests may come before that.
	hasBridge atomic.Pointer[func(name string) bool]
	logger    *slog.Logger
}

// List returns the machine's network links, without those that the node made.
func (l *Links) List() ([]address.Link, error) {
	return address.MachineLinks(l.Owns)
}

// SetBridges tells which links are the bridges of the node's networks.
func (l *Links) SetBridges(has func(name string) bool) { l.hasBridge.Store(&has) }

// Owns reports whether the node has made a link.
func (l *Links) Owns(name string) bool {
	hasBridge := l.hasBridge.Load()
	return strings.Contains(name, l.scope) || hasBridge != nil && (*hasBridge)(name)
}

// Routing returns the machine's routes, without those to the node's own bridges.
func (l *Links) Routing() link.Routing {
	r, err := link.ReadRouting(l.Owns)
	if err != nil {
		l.logger.Warn("could not read the machine's routes", "err", err)
	}
	return r
}

// WithoutIPv4 is [onlyIPv6], but also reports true on a private network that has only IPv6.
func (l *Links) WithoutIPv4() bool {
	r := l.Routing()
	onlySubnets6 := len(r.Subnets) > 0 && !slices.ContainsFunc(r.Subnets, func(p netip.Prefix) bool { return p.Addr().Is4() })
	return !r.Default4 && (onlySubnets6 || OnlyIPv6())
}

// OnlyIPv6 reports whether the machine reaches the internet by nothing else. After an error it reports false. It runs
// at each start of a container, so the cheap questions come first.
func OnlyIPv6() bool {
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
