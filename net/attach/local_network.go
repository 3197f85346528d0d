// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/net/ipam"
	"skep/store/errkind"
)

// The drivers.
const (
	DriverBridge  = "bridge"
	DriverMacvlan = "macvlan"
	DriverIpvlan  = "ipvlan"
)

// LocalNetwork is a network as the API shows it, with its options parsed. IPAM.Config has at
// most one subnet of each family, IPv4 first. A Network is not changed.
type LocalNetwork struct {
	network.Network
	Settings LocalSettings `json:"-"`
}

// LocalNode is what a new network depends on.
type LocalNode struct {
	Networks []*LocalNetwork
	// Connected are the subnets that the machine has addresses in. Routed are those that
	// it has routes to: users may choose them, and the node does not.
	Connected, Routed []netip.Prefix
	// Ranges4 and Ranges6 are the blocks that subnets are chosen from.
	Ranges4, Ranges6 []ipam.Range
}

// maxName is the length of the longest name.
const maxName = 255

// DefineLocal returns the network that a request asks for.
func DefineLocal(req network.CreateRequest, id string, now time.Time, node LocalNode) (*LocalNetwork, error) {
	if err := checkRequest(req, node); err != nil {
		return nil, err
	}
	n := &LocalNetwork{Network: network.Network{
		Name: req.Name, ID: id, Created: now, Scope: "local", Driver: cmp.Or(req.Driver, DriverBridge),
		Internal: req.Internal, Attachable: req.Attachable, ConfigOnly: req.ConfigOnly,
		Options: maps.Clone(req.Options), Labels: maps.Clone(req.Labels), IPAM: network.IPAM{Driver: "default"},
	}}
	if req.IPAM != nil {
		n.IPAM.Config = slices.Clone(req.IPAM.Config)
	}
	if n.ConfigOnly {
		n.Driver = "null"
	}
	if from := req.ConfigFrom; from != nil && from.Network != "" {
		if err := n.configureFrom(&req, node); err != nil {
			return nil, err
		}
	}
	if err := n.parseOptions(); err != nil {
		return nil, err
	}
	if err := n.setFamilies(req); err != nil {
		return nil, err
	}
	if err := n.setSubnets(node); err != nil {
		return nil, err
	}
	return n, nil
}

func checkRequest(req network.CreateRequest, node LocalNode) error {
	switch {
	case strings.TrimSpace(req.Name) == "" || len(req.Name) > maxName || strings.ContainsAny(req.Name, "/:") || strings.ContainsFunc(req.Name, unicode.IsControl):
		return invalid("invalid network name %q: it must have 1 to %d characters, without / and :", req.Name, maxName)
	case slices.ContainsFunc(node.Networks, func(n *LocalNetwork) bool { return n.Name == req.Name }):
		return errkind.Errorf(errdefs.ErrAlreadyExists, "network with name %s already exists", req.Name)
	case req.Ingress:
		return invalid("an ingress network needs the driver overlay")
	case req.Scope != "" && req.Scope != "local":
		return invalid("invalid scope %q for this driver: use the scope local, or the overlay driver for the scope swarm", req.Scope)
	case req.ConfigOnly && (req.Internal || req.Attachable):
		return invalid("a configuration network cannot be internal or attachable: set those options on the network that uses it")
	case req.IPAM == nil:
	case req.IPAM.Driver != "" && req.IPAM.Driver != "default":
		return errkind.Errorf(errdefs.ErrNotFound, "plugin %q not found", req.IPAM.Driver)
	case len(req.IPAM.Options) > 0:
		return invalid("unknown option %q of the default IPAM driver", slices.Min(slices.Collect(maps.Keys(req.IPAM.Options))))
	}
	return nil
}

// configureFrom copies the addresses and options of a configuration network.
func (n *LocalNetwork) configureFrom(req *network.CreateRequest, node LocalNode) error {
	ref := req.ConfigFrom.Network
	i := slices.IndexFunc(node.Networks, func(c *LocalNetwork) bool { return c.ConfigOnly && c.ID == ref })
	if i < 0 {
		i = slices.IndexFunc(node.Networks, func(c *LocalNetwork) bool { return c.ConfigOnly && c.Name == ref })
	}
	switch {
	case n.ConfigOnly:
		return invalid("a configuration network cannot depend on another configuration network")
	case i < 0:
		return errkind.Errorf(errdefs.ErrNotFound, "configuration network %q not found: create it with --config-only", ref)
	case len(n.IPAM.Config)+len(n.Options) > 0 || req.EnableIPv6 != nil && *req.EnableIPv6 || req.EnableIPv4 != nil && !*req.EnableIPv4:
		return invalid("a network with --config-from gets its addresses and options from %s and cannot have its own", ref)
	}
	c := node.Networks[i]
	n.ConfigFrom.Network, n.Options, n.IPAM.Config = c.Name, c.Options, slices.Clone(c.IPAM.Config)
	req.EnableIPv4, req.EnableIPv6 = &c.EnableIPv4, &c.EnableIPv6
	return nil
}

// Subnets returns the network's subnets.
func (n *LocalNetwork) Subnets() (list []netip.Prefix) {
	for _, c := range n.IPAM.Config {
		list = append(list, c.Subnet)
	}
	return list
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
