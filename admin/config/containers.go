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
	Subnet netip.Prefix `yaml:"-"`
	// AddressPools are what the subnets of bridges are taken from.
	AddressPools []Pool       `yaml:"-"`
	DNS          ContainerDNS `yaml:"dns,omitempty"`
	// Ulimits are SOFT:HARD or one number for both, by name.
	Ulimits map[string]string `yaml:"ulimits,omitempty"`
	Log     ContainerLog      `yaml:"log,omitempty"`
}

// ContainerDNS replaces parts of the machine's resolv.conf.
type ContainerDNS struct {
	Servers []string `yaml:"servers,omitempty"`
	Search  []string `yaml:"search,omitempty"`
	Options []string `yaml:"options,omitempty"`
}

// ContainerLog is a log driver. Driver is empty only if there are no options.
type ContainerLog struct {
	Driver  string            `yaml:"driver,omitempty"`
	Options map[string]string `yaml:"options,omitempty"`
}

func (d *decoder) containers(c *Containers) field {
	return field{"containers", func(n *yaml.Node, key string) {
		d.mapping(
			n, key,
			// dockerd's bip has the gateway's address in place of the subnet's.
			d.prefix("subnet", "an IPv4 range from /8 to /29, such as 172.30.0.0/16; the node has its first address and can have no other", &c.Subnet, func(p netip.Prefix) bool {
				first := p.Masked().Addr()
				return forContainers(p) && p.Bits() <= 29 && (p.Addr() == first || p.Addr() == first.Next())
			}),
			field{"address_pools", func(n *yaml.Node, key string) { c.AddressPools = d.bridgePools(n, key) }},
			field{"dns", func(n *yaml.Node, key string) { d.containerDNS(n, key, &c.DNS) }},
			field{"ulimits", func(n *yaml.Node, key string) { c.Ulimits = d.ulimits(n, key) }},
			field{"log", func(n *yaml.Node, key string) { d.containerLog(n, key, &c.Log) }},
		)
		c.Subnet = c.Subnet.Masked()
	}}
}

// forContainers reports whether containers can have the addresses of a range.
func forContainers(p netip.Prefix) bool {
	return p.Addr().Is4() && p.Bits() >= 8 && p.Masked().Addr().IsGlobalUnicast()
}

func (d *decoder) bridgePools(n *yaml.Node, key string) (pools []Pool) {
	d.items(n, key, func(n *yaml.Node, key string) {
		p := Pool{Size: 24}
		d.mapping(
			n, key,
			d.prefix("base", "an IPv4 range such as 172.30.0.0/16", &p.Base, func(p netip.Prefix) bool { return forContainers(p) && p == p.Masked() }),
			d.integer("size", 8, 29, func(v int) { p.Size = v }),
		)
		if !p.Base.IsValid() && (!d.has(key+".base") || null(d.nodes[key+".base"])) {
			d.add(n, key, "base is missing")
		}
		if p.Size < p.Base.Bits() {
			d.add(n, key, "subnets of size %d do not fit in %s", p.Size, p.Base)
		}
		pools = append(pools, p)
	})
	return pools
}

func (d *decoder) containerDNS(n *yaml.Node, key string, c *ContainerDNS) {
	d.mapping(
		n, key,
		d.strs("servers", "an IP address that containers reach, so none of the loopback", &c.Servers, func(s string) bool {
			return address(s) && !netip.MustParseAddr(s).IsLoopback() && !netip.MustParseAddr(s).IsUnspecified()
		}),
		d.strs("search", "a domain, or . for none", &c.Search, func(s string) bool { return s == "." || hostname(strings.TrimSuffix(s, ".")) }),
		d.strs("options", "one option of resolv.conf, such as timeout:2", &c.Options, func(s string) bool {
			return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f })
		}),
	)
}

func (d *decoder) containerLog(n *yaml.Node, key string, l *ContainerLog) {
	before := len(d.problems)
	d.mapping(
		n, key,
		d.oneOf("driver", &l.Driver, append(logconfig.Drivers(), logconfig.None)...),
		field{"options", func(n *yaml.Node, key string) { l.Options = d.settings(n, key) }},
	)
	if len(l.Options) > 0 {
		l.Driver = cmp.Or(l.Driver, logconfig.JSONFile)
	}
	if len(d.problems) > before {
		return
	}
	if l.Driver == logconfig.None && len(l.Options) > 0 {
		d.add(n, key, "the driver none has no options")
	} else if _, err := logconfig.Parse(l.Driver, l.Options); err != nil {
		d.add(cmp.Or(d.nodes[key+".options"], n), key, "%s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

func (d *decoder) ulimits(n *yaml.Node, key string) map[string]string {
	all := d.settings(n, key)
	for name, value := range all {
		_, err := units.ParseUlimit(name + "=" + value)
		if _, is := errors.AsType[*strconv.NumError](err); is {
			err = fmt.Errorf("%q is no number", value)
		}
		if err != nil {
			d.add(d.nodes[join(key, name)], clip(join(key, name)), `%s; want a limit as for docker run --ulimit, such as nofile: "1024:4096", or -1 for none`, clip(err.Error()))
		}
	}
	return all
}

// settings reads a mapping whose values are texts, numbers or booleans. It is nil if it is empty.
func (d *decoder) settings(n *yaml.Node, key string) (all map[string]string) {
	d.pairs(n, key, func(k, v *yaml.Node) {
		at := clip(join(key, k.Value))
		if v.Kind != yaml.ScalarNode || null(v) {
			d.add(v, at, "is %s; want a text or a number", kind(v))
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

// shownContainers is [Containers] in a file.
type shownContainers struct {
	Subnet       string      `yaml:"subnet,omitempty"`
	AddressPools []shownPool `yaml:"address_pools,omitempty"`
	Containers   `yaml:",inline"`
}

func showContainers(c Containers) shownContainers {
	out := shownContainers{Containers: c}
	if c.Subnet.IsValid() {
		out.Subnet = c.Subnet.String()
	}
	for _, p := range c.AddressPools {
		out.AddressPools = append(out.AddressPools, shownPool{p.Base.String(), p.Size})
	}
	return out
}
