package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"gopkg.in/yaml.v3"

	"skep/exec/logconfig"
)

// Containers has what dockerd reads from daemon.json: the node's networks, and the defaults of
// containers that have no such setting.
type Containers struct {
	// Subnet is that of the default bridge. If it is not valid, the node chooses one.
	Subnet netip.Prefix
	// AddressPools are what the subnets of bridges are taken from.
	AddressPools []Pool
	DNS          ContainerDNS
	// Ulimits are SOFT:HARD or one number for both, by name.
	Ulimits map[string]string
	Log     ContainerLog
}

// ContainerDNS replaces parts of the machine's resolv.conf.
type ContainerDNS struct {
	Servers []string
	Search  []string
	Options []string
}

// ContainerLog is a log driver. Driver is empty only if there are no options.
type ContainerLog struct {
	Driver  string
	Options map[string]string
}

func (d *decoder) containers(c *Containers) value {
	const wantSubnet = "an IPv4 range from /8 to /29, such as 172.30.0.0/16; the node always takes the first address of the range"
	// dockerd's bip has the gateway's address in place of the subnet's.
	isSubnet := func(p netip.Prefix) bool {
		first := p.Masked().Addr()
		return forContainers(p) && p.Bits() <= 29 && (p.Addr() == first || p.Addr() == first.Next())
	}
	return d.mapping([]field{
		// A new subnet needs a reboot, because running containers have addresses of the old one.
		{
			name: "subnet", effect: AtReboot, form: "IPv4 range", byDefault: "an unused range",
			help: "`bip`: the subnet of the default bridge. The node takes the first address. A change takes effect at the next reboot. " +
				"If the machine already uses the range, the bridge gets a different one and `skep status` reports it.",
			value: d.prefix(wantSubnet, &c.Subnet, isSubnet),
		},
		{name: "address_pools", effect: AtRestart, value: list(d, &c.AddressPools, Pool{Size: 24}, d.bridgePool)},
		{name: "dns", effect: AtRestart, value: d.containerDNS(&c.DNS)},
		{
			name: "ulimits", effect: AtRestart, form: "name: `SOFT:HARD`", byDefault: "the node's own limits",
			help:  "`default-ulimits`: ulimits for new containers. A single number sets both limits.",
			value: readBy(&c.Ulimits, d.ulimits),
		},
		{name: "log", effect: AtRestart, value: d.containerLog(&c.Log)},
	}).then(func(*yaml.Node, string) { c.Subnet = c.Subnet.Masked() })
}

func (d *decoder) bridgePool(p *Pool) value {
	isRange := func(p netip.Prefix) bool { return forContainers(p) && p == p.Masked() }
	return d.mapping([]field{
		{
			name: "base", form: "IPv4 range", byDefault: "172.17.0.0 and up",
			help: "`default-address-pools`: the range that subnets for new bridge networks are allocated from. " +
				"Overlay networks use `swarm.init.address_pool` instead.",
			value: d.prefix("an IPv4 range such as 172.30.0.0/16", &p.Base, isRange),
		},
		{
			name:  "size",
			help:  "The prefix length of each subnet.",
			value: integer(d, 8, 29, &p.Size),
		},
	}).then(func(n *yaml.Node, key string) {
		if !p.Base.IsValid() && (!d.has(key+".base") || null(d.nodes[key+".base"])) {
			d.add(n, key, "base is missing")
		}
		if p.Size < p.Base.Bits() {
			d.add(n, key, "subnets of size %d do not fit in %s", p.Size, p.Base)
		}
	})
}

func (d *decoder) containerDNS(c *ContainerDNS) value {
	isServer := func(s string) bool {
		return address(s) && !netip.MustParseAddr(s).IsLoopback() && !netip.MustParseAddr(s).IsUnspecified()
	}
	isDomain := func(s string) bool { return s == "." || hostname(strings.TrimSuffix(s, ".")) }
	isOption := func(s string) bool {
		return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f })
	}
	return d.mapping([]field{
		{
			name: "servers", form: "[address]", byDefault: "same as the machine",
			help:  "`dns`: DNS servers. Each container picks up a change the next time it starts.",
			value: d.strs("an IP address that containers can reach, not a loopback address", &c.Servers, isServer),
		},
		{
			name: "search", form: "[domain]", byDefault: "same as the machine",
			help:  "`dns-search`: DNS search domains.",
			value: d.strs("a domain, or . for none", &c.Search, isDomain),
		},
		{
			name: "options", form: "[text]", byDefault: "same as the machine",
			help:  "`dns-opts`: resolver options.",
			value: d.strs("one option of resolv.conf, such as timeout:2", &c.Options, isOption),
		},
	})
}

func (d *decoder) containerLog(l *ContainerLog) value {
	keys := d.mapping([]field{
		{
			name: "driver", byDefault: "json-file",
			help:  "`log-driver`: the [logging driver](logs.md#log-drivers) for new containers.",
			value: d.oneOf(&l.Driver, append(logconfig.Drivers(), logconfig.None)...),
		},
		{
			name: "options", form: "name: value", byDefault: "none",
			help:  "`log-opts`: options for new containers that use that driver.",
			value: readBy(&l.Options, d.settings),
		},
	})
	return d.ifValid(keys, func(n *yaml.Node, key string) {
		if len(l.Options) > 0 {
			l.Driver = cmp.Or(l.Driver, logconfig.JSONFile)
		}
		if l.Driver == logconfig.None && len(l.Options) > 0 {
			d.add(n, key, "the log driver none accepts no options")
		} else if _, err := logconfig.Parse(l.Driver, l.Options); err != nil {
			d.add(cmp.Or(d.nodes[key+".options"], n), key, "%s", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
	})
}

// forContainers reports whether containers can have the addresses of a range.
func forContainers(p netip.Prefix) bool {
	return p.Addr().Is4() && p.Bits() >= 8 && p.Masked().Addr().IsGlobalUnicast()
}

func (d *decoder) ulimits(n *yaml.Node, key string) map[string]string {
	all := d.settings(n, key)
	for name, value := range all {
		_, err := units.ParseUlimit(name + "=" + value)
		if _, is := errors.AsType[*strconv.NumError](err); is {
			err = fmt.Errorf("%q is not a number", value)
		}
		if err != nil {
			d.add(d.nodes[join(key, name)], clip(join(key, name)), `%s; want a limit as for 'docker run --ulimit', such as nofile: "1024:4096", or -1 for none`, clip(err.Error()))
		}
	}
	return all
}

// settings reads a mapping whose values are texts, numbers or booleans. It is nil if it is empty.
func (d *decoder) settings(n *yaml.Node, key string) (all map[string]string) {
	d.pairs(n, key, func(k, v *yaml.Node) {
		at := clip(join(key, k.Value))
		if v.Kind != yaml.ScalarNode || null(v) {
			d.add(v, at, "is %s; want a string or a number", kind(v))
			return
		}
		d.nodes[join(key, k.Value)] = v
		if all == nil {
			all = map[string]string{}
		}
		all[k.Value] = v.Value
	})
	return all
}
