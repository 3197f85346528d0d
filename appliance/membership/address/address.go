// Package address chooses the addresses at which a node listens and is reached in its swarm.
// It accepts addresses and names of interfaces, with Docker's rules and errors.
package address

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"

	"skep/net/link"
	"skep/store/errkind"
)

// DefaultPort is Swarm's control port.
const DefaultPort = 2377

// Answers to addresses that cannot be used, as in Docker.
const (
	listenUsage    = "listen address must be an IP address or network interface (with optional port number)"
	advertiseUsage = "advertise address must be a non-zero IP address or network interface (with optional port number)"
	dataPathUsage  = "data path address must be a non-zero IP address or network interface (without a port number)"
)

// Link is a network interface of the machine with its addresses.
type Link struct {
	Name  string
	Addrs []netip.Addr
	MAC   string
	// HostOnly is as in [link.Interface].
	HostOnly bool
}

// MachineLinks lists the interfaces that are up, other than those that the
// node made itself.
func MachineLinks(own func(name string) bool) ([]Link, error) {
	interfaces, err := link.Interfaces()
	if err != nil {
		return nil, err
	}
	var links []Link
	for _, i := range interfaces {
		if i.Up && !own(i.Name) {
			links = append(links, Link{Name: i.Name, MAC: i.MAC, HostOnly: i.HostOnly, Addrs: slices.DeleteFunc(i.Addresses, netip.Addr.IsLinkLocalUnicast)})
		}
	}
	return links, nil
}

// resolveListen turns an address or an interface's name, with or without a
// port, into what to listen on.
func resolveListen(text string, links []Link) (netip.AddrPort, error) {
	if text == "" {
		text = "0.0.0.0"
	}
	host, port, err := SplitPort(text)
	if err != nil {
		return netip.AddrPort{}, Invalid("%s", listenUsage)
	}
	addr, err := resolveHost(host, links, listenUsage)
	return netip.AddrPortFrom(addr, port), err
}

// ResolveAdvertise turns an address or an interface's name into what other
// nodes reach this one at. Without one it is the address that is listened on
// or, when that is all of them, the machine's only one.
func ResolveAdvertise(text string, listen netip.AddrPort, links []Link) (netip.AddrPort, error) {
	if text == "" {
		if !listen.Addr().IsUnspecified() {
			return listen, nil
		}
		addr, err := OnlyOf(links)
		return netip.AddrPortFrom(addr, listen.Port()), err
	}
	host, port, err := SplitPort(text)
	if err != nil {
		return netip.AddrPort{}, Invalid("%s", advertiseUsage)
	}
	if !hasPort(text) {
		port = listen.Port()
	}
	addr, err := resolveHost(host, links, advertiseUsage)
	if err == nil && addr.IsUnspecified() {
		err = Invalid("%s", advertiseUsage)
	}
	return netip.AddrPortFrom(addr, port), err
}

// resolveDataPath turns an address or an interface's name into where the traffic
// between containers of several nodes goes: by default where other nodes reach
// this one.
func resolveDataPath(text string, advertise netip.Addr, links []Link) (netip.Addr, error) {
	if text == "" {
		return advertise, nil
	}
	addr, err := resolveHost(text, links, dataPathUsage)
	if err == nil && addr.IsUnspecified() {
		err = Invalid("%s", dataPathUsage)
	}
	return addr, err
}

// resolveHost parses an address, or finds that of an interface. usage is the error for
// anything else.
func resolveHost(text string, links []Link, usage string) (netip.Addr, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return addr, nil
	}
	return ofInterface(text, links, usage)
}

// ofInterface returns the only address of an interface, IPv4 first.
func ofInterface(name string, links []Link, usage string) (netip.Addr, error) {
	for _, l := range links {
		if l.Name != name {
			continue
		}
		for _, family := range []struct {
			name string
			is   func(netip.Addr) bool
		}{{"IPv4", netip.Addr.Is4}, {"IPv6", netip.Addr.Is6}} {
			var found netip.Addr
			for _, a := range l.Addrs {
				if !family.is(a) {
					continue
				}
				if found.IsValid() {
					return netip.Addr{}, Invalid("interface %s has more than one %s address (%s and %s)", name, family.name, found, a)
				}
				found = a
			}
			if found.IsValid() {
				return found, nil
			}
		}
		return netip.Addr{}, Invalid("interface %s has no usable IPv4 or IPv6 address", name)
	}
	return netip.Addr{}, Invalid("%s", usage)
}

// OnlyOf returns the machine's only address beside loopback, IPv4 first. Other machines cannot
// reach a bridge such as docker0, so it counts only if there is nothing else.
func OnlyOf(links []Link) (netip.Addr, error) {
	outward := slices.DeleteFunc(slices.Clone(links), func(l Link) bool { return l.HostOnly })
	if addr, err := onlyOf(outward); addr.IsValid() {
		return addr, err
	}
	return onlyOf(links)
}

func onlyOf(links []Link) (netip.Addr, error) {
	for _, is := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		var found netip.Addr
		var on string
		for _, l := range links {
			for _, a := range l.Addrs {
				if !is(a) || a.IsLoopback() {
					continue
				}
				switch {
				case !found.IsValid():
					found, on = a, l.Name
				case on == l.Name:
					return found, Invalid("could not choose an IP address to advertise since this system has multiple addresses on interface %s (%s and %s)", on, found, a)
				default:
					return found, Invalid("could not choose an IP address to advertise since this system has multiple addresses on different interfaces (%s on %s and %s on %s)", found, on, a, l.Name)
				}
			}
		}
		if found.IsValid() {
			return found, nil
		}
	}
	return netip.Addr{}, Invalid("could not find the system's IP address")
}

// SplitPort separates a port, by default Swarm's.
func SplitPort(text string) (host string, port uint16, err error) {
	if !hasPort(text) {
		return text, DefaultPort, nil
	}
	host, service, err := net.SplitHostPort(text)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(service, 10, 16)
	return host, uint16(n), err
}

func hasPort(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return false
	}
	_, _, err := net.SplitHostPort(text)
	return err == nil
}

// Invalid returns the error for an address that cannot be used.
func Invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

// CanListen refuses an address that this machine does not have, or that is taken,
// before anything is founded on it.
func CanListen(ctx context.Context, a netip.AddrPort) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", a.String())
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return l.Close()
}

// WithPort adds Swarm's port to an address that has none.
func WithPort(addr string) string {
	if hasPort(addr) {
		return addr
	}
	return net.JoinHostPort(addr, fmt.Sprint(DefaultPort))
}
