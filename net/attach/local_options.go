// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"skep/net/endpoint"
)

// LocalSettings are a network's options. The zero value has the defaults.
type LocalSettings struct {
	// Device is the name of the bridge, and Prefix that of devices inside containers.
	Device, Prefix string
	MTU            int
	// NoICC keeps the network's containers from reaching each other.
	NoICC        bool
	NoMasquerade bool
	// HostBinding is the node's address for published ports that name none.
	HostBinding netip.Addr
	// Trusted are devices by which published ports are reached at containers' addresses.
	Trusted    []string
	IPv4, IPv6 Family
	// Parent and Mode are those of macvlan and ipvlan devices.
	Parent, Mode string
}

// Family has the options that exist for both IPv4 and IPv6.
type Family struct {
	GatewayMode string
	// Source is the node's address for outgoing connections.
	Source netip.Addr
	// Inhibit leaves the bridge without the gateway's address.
	Inhibit bool
	enable  *bool
}

// OnBridge reports whether the bridge has the gateway's address.
func (f Family) OnBridge() bool { return !f.Inhibit && f.GatewayMode != Isolated }

// The gateway modes other than nat, which is the default.
const (
	// Unprotected lets other machines reach all ports at containers' addresses.
	Unprotected = "nat-unprotected"
	// Routed lets them reach published ports there, and does not masquerade.
	Routed = "routed"
	// Isolated keeps the node itself off an internal network.
	Isolated = "isolated"
)

// The limits of an MTU.
const minMTU, minMTU6, maxMTU = 68, 1280, 65535

// For returns the options of an address's family.
func (s LocalSettings) For(a netip.Addr) Family {
	if a.Is4() {
		return s.IPv4
	}
	return s.IPv6
}

// parser sets an option from its text. Its error says what is allowed.
type parser func(value string) error

// parsers returns the options of a driver. A configuration network may have all.
func (s *LocalSettings) parsers(driver string) map[string]parser {
	const common, bridge = "com.docker.network.", "com.docker.network.bridge."
	modes := []string{"nat", Unprotected, Routed, Isolated}
	all := map[string]parser{
		common + "driver.mtu":             s.parseMTU,
		common + "container_iface_prefix": s.parsePrefix,
		common + "enable_ipv4":            boolean(func(on bool) { s.IPv4.enable = &on }),
		common + "enable_ipv6":            boolean(func(on bool) { s.IPv6.enable = &on }),
	}
	for of, more := range map[string]map[string]parser{
		DriverBridge: {
			bridge + "name":                    device(&s.Device),
			bridge + "default_bridge":          oneOf(new(string), "false"),
			bridge + "enable_icc":              boolean(func(on bool) { s.NoICC = !on }),
			bridge + "enable_ip_masquerade":    boolean(func(on bool) { s.NoMasquerade = !on }),
			bridge + "inhibit_ipv4":            boolean(func(on bool) { s.IPv4.Inhibit = on }),
			bridge + "host_binding_ipv4":       address(&s.HostBinding, 4),
			bridge + "gateway_mode_ipv4":       oneOf(&s.IPv4.GatewayMode, modes...),
			bridge + "gateway_mode_ipv6":       oneOf(&s.IPv6.GatewayMode, modes...),
			bridge + "trusted_host_interfaces": s.parseTrusted,
			common + "host_ipv4":               address(&s.IPv4.Source, 4),
			common + "host_ipv6":               address(&s.IPv6.Source, 6),
		},
		DriverMacvlan: {"parent": device(&s.Parent), "macvlan_mode": oneOf(&s.Mode, "bridge", "private", "vepa", "passthru")},
		DriverIpvlan:  {"parent": device(&s.Parent), "ipvlan_mode": oneOf(&s.Mode, "l2"), "ipvlan_flag": oneOf(new(string), "bridge")},
	} {
		if driver == of || driver == "null" {
			maps.Copy(all, more)
		}
	}
	return all
}

// parseOptions sets the Settings from the Options.
func (n *LocalNetwork) parseOptions() error {
	s := &n.Settings
	known := s.parsers(n.Driver)
	for _, key := range slices.Sorted(maps.Keys(n.Options)) {
		parse, ok := known[key]
		if !ok {
			return invalid("unknown option %q of network %s; the supported options are %s", key, n.Name, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		if err := parse(n.Options[key]); err != nil {
			return invalid("invalid option %s=%s: %w", key, n.Options[key], err)
		}
	}
	switch {
	case n.ConfigOnly:
	case n.Driver != DriverBridge && s.Parent == "":
		return invalid("the driver %s needs a parent network interface, for example --opt parent=eth0", n.Driver)
	case n.Driver != DriverBridge && n.Internal:
		return invalid("a %s network cannot be internal, because it reaches everything that its parent interface reaches; use a bridge network", n.Driver)
	case !n.Internal && (s.IPv4.GatewayMode == Isolated || s.IPv6.GatewayMode == Isolated):
		return invalid("the gateway mode 'isolated' is allowed only for internal networks")
	}
	return nil
}

func (s *LocalSettings) parseMTU(v string) (err error) {
	if s.MTU, err = strconv.Atoi(v); err != nil || s.MTU != 0 && s.MTU < minMTU || s.MTU > maxMTU {
		return fmt.Errorf("must be a number from %d to %d", minMTU, maxMTU)
	}
	return nil
}

func (s *LocalSettings) parsePrefix(v string) error {
	s.Prefix = v
	return endpoint.CheckInterfaceName(v + "99")
}

func (s *LocalSettings) parseTrusted(v string) error {
	s.Trusted = strings.Split(v, ":")
	for _, name := range s.Trusted {
		if err := endpoint.CheckInterfaceName(name); err != nil {
			return err
		}
	}
	return nil
}

func boolean(set func(bool)) parser {
	return func(v string) error {
		on, err := strconv.ParseBool(v)
		if err != nil {
			return errors.New("must be true or false")
		}
		set(on)
		return nil
	}
}

func oneOf(to *string, values ...string) parser {
	return func(v string) error {
		if *to = v; !slices.Contains(values, v) {
			return fmt.Errorf("must be %s", strings.Join(values, " or "))
		}
		return nil
	}
}

func device(to *string) parser {
	return func(v string) error {
		*to = v
		return endpoint.CheckInterfaceName(v)
	}
}

// address parses an address of IPv4 or IPv6. The unspecified one means the default.
func address(to *netip.Addr, version int) parser {
	return func(v string) error {
		a, err := netip.ParseAddr(v)
		if err != nil || a.Is4() != (version == 4) {
			return fmt.Errorf("must be an IPv%d address", version)
		}
		if !a.IsUnspecified() {
			*to = a
		}
		return nil
	}
}
