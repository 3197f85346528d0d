package config

import (
	"net/netip"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

const wantAddressOrIface = "an address or the name of an interface"

// swarm declares the node file's section swarm: the node's addresses and labels, and whether it creates a swarm or
// joins one. Parsing, printing, diffs and the manual are all derived from these declarations: see [field].
func (d *decoder) swarm(s *Swarm) value {
	// Other nodes connect to the advertised address, so it cannot be 0.0.0.0 or ::.
	reachable := func(s string) bool {
		a, err := netip.ParseAddr(s)
		return addressOrIface(s) && (err != nil || !a.IsUnspecified())
	}
	return d.mapping([]field{
		{
			name: "listen", effect: AtRestart, form: "address:port",
			help:  "The address where a manager listens for other nodes. You can use an interface name in place of the address.",
			value: d.str("ADDRESS:PORT or INTERFACE:PORT", &s.Listen, listenAddress),
		},
		{
			name: "advertise", effect: AtRestart, form: "address or interface", byDefault: "the machine's address",
			help:  "The address that other nodes use to reach this node.",
			value: d.str(wantAddressOrIface, &s.Advertise, reachable),
		},
		{name: "data_path", value: d.dataPath(&s.DataPath)},
		{
			name: "availability", effect: AtFirstSwarm,
			help:  "The node's availability when it joins: `active`, `pause` or `drain`.",
			value: d.oneOf(&s.Availability, "active", "pause", "drain"),
		},
		{
			name: "labels", effect: AtOnce, form: "name: text", byDefault: "none",
			help:  "Engine labels, for use in constraints such as `engine.labels.disk==ssd`.",
			value: readBy(&s.Labels, d.labels),
		},
		{name: "generic_resources", effect: AtRestart, value: d.genericResources(&s.GenericResources)},
		{name: "init", effect: AtFirstSwarm, value: optional(&s.Init, Init{CertExpiry: 90 * 24 * time.Hour}, d.newSwarm)},
		{name: "join", effect: AtFirstSwarm, value: optional(&s.Join, Join{}, d.join)},
	})
}

func (d *decoder) dataPath(p *DataPath) value {
	const firstPort, lastPort = 1024, 49151 // the range that Swarm allows
	return d.mapping([]field{
		{
			name: "address", effect: AtRestart, form: "address or interface", byDefault: "same as `advertise`",
			help:  "The address that other nodes send container traffic to.",
			value: d.str(wantAddressOrIface, &p.Address, addressOrIface),
		},
		{
			name: "port", effect: AtFirstSwarm,
			help:  "The UDP port for container traffic. Applies to a swarm that `init` creates.",
			value: integer(d, firstPort, lastPort, &p.Port),
		},
		{
			name: "wireguard", effect: AtFirstSwarm, form: "true or false", byDefault: "true once a node has a public address",
			help:  "Whether a swarm that this node creates has [WireGuard](wireguard.md) between its nodes. With `false`, it also stays off when a node with a public address joins.",
			value: d.optionalBoolean(&p.WireGuard),
		},
	})
}

func (d *decoder) labels(n *yaml.Node, key string) map[string]string {
	labels := map[string]string{}
	d.pairs(n, key, func(k, v *yaml.Node) {
		at := clip(join(key, k.Value))
		switch {
		case k.Value == "" || strings.ContainsAny(k.Value, " \t\n="):
			d.add(k, at, "a label name must not be empty or contain spaces or =")
		case null(v):
			labels[k.Value] = ""
		case v.Kind != yaml.ScalarNode || v.ShortTag() != "!!str":
			d.add(v, at, "is %s; want a string (put it in quotes)", kind(v))
		default:
			labels[k.Value] = v.Value
		}
	})
	return labels
}

// newSwarm declares the section swarm.init.
func (d *decoder) newSwarm(in *Init) value {
	return d.mapping([]field{
		{
			name: "autolock", alwaysShown: true,
			help:  "Managers require the unlock key each time they start, once you have fetched it with `skep swarm unlock-key`.",
			value: d.boolean(&in.Autolock),
		},
		{
			name: "cert_expiry", byDefault: "`2160h`",
			help:  "How long node certificates are valid. The minimum is `1h`.",
			value: d.duration(time.Hour, &in.CertExpiry),
		},
		{name: "address_pool", value: list(d, &in.AddressPool, Pool{Size: 24}, d.overlayPool)},
	})
}

func (d *decoder) overlayPool(p *Pool) value {
	isRange := func(p netip.Prefix) bool { return p.Addr().Is4() && p == p.Masked() }
	return d.mapping([]field{
		{
			name: "base", alwaysShown: true, form: "range", byDefault: "10.0.0.0/8",
			help:  "The range that subnets for networks are allocated from.",
			value: d.prefix("an IPv4 range such as 10.20.0.0/16", &p.Base, isRange),
		},
		{
			name:  "size",
			help:  "The prefix length of each subnet. Must be the same in all items.",
			value: integer(d, 1, 29, &p.Size),
		},
	})
}

// join declares the section swarm.join. The path in token_file is stored in Token, since a [Material] is either the
// text itself or the path of a file with it.
func (d *decoder) join(j *Join) value {
	var file string
	return d.mapping([]field{
		{
			name: "token", alwaysShown: true,
			help:  "The join token, as printed by `docker swarm join-token`.",
			value: d.material("the join token", &j.Token),
		},
		{
			name: "token_file", form: "path",
			help:  "A file that contains the token. Set either this key or `token`.",
			value: d.str("an absolute path", &file, absolute),
		},
		{
			name: "managers", form: "[host:port]",
			help:  "The managers to contact. Only one of them needs to respond.",
			value: d.strs("HOST:PORT", &j.Managers, hostPort),
		},
	}).then(func(_ *yaml.Node, key string) {
		if file != "" && j.Token != "" {
			d.add(d.nodes[key+".token_file"], key+".token_file", "cannot be combined with token; set only one of them")
		}
		if file != "" {
			j.Token = Material(file)
		}
	})
}
