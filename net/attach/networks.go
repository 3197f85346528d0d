// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/network"

	"skep/net/ipam"
	"skep/net/link"
	"skep/store/errkind"
)

// CreateNetwork makes a network of this node and returns its ID.
func (a *Attach) CreateNetwork(ctx context.Context, req network.CreateRequest) (string, error) {
	a.defining.Lock()
	defer a.defining.Unlock()
	unlock, err := lockBridge(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	n, err := a.define(req)
	if err != nil {
		return "", err
	}
	// The file comes first: the next process finishes a network that has one.
	if err = a.definitions.Save(n.LocalNetwork); err != nil {
		return "", fmt.Errorf("save network %s: %w", n.Name, err)
	}
	ctx = context.WithoutCancel(ctx)
	a.setNetwork(n, false)
	if err = a.publish(ctx); err == nil {
		_, err = a.ensureBridge(n)
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("create network %s: %w", n.Name, err), a.dismantleNetwork(ctx, n))
	}
	a.setNetwork(n, true)
	a.event(events.ActionCreate, n.summary(), "")
	return n.ID, nil
}

// uniqueLocal completes a prefix of unique local addresses (RFC 4193) that has the scope as its global ID.
func (a *Attach) uniqueLocal(rest string) netip.Prefix {
	return netip.MustParsePrefix("fd" + a.scope[:2] + ":" + a.scope[2:] + rest)
}

// define checks a request against the node's networks and the machine.
func (a *Attach) define(req network.CreateRequest) (_ *nodeNetwork, err error) {
	node := LocalNode{Ranges4: a.ranges, Ranges6: []ipam.Range{{Base: a.uniqueLocal(":1::/48"), Bits: 64}}}
	for _, n := range a.allNetworks() {
		node.Networks = append(node.Networks, n.LocalNetwork)
	}
	if node.Connected, err = a.link.ConnectedSubnets(); err != nil {
		return nil, err
	}
	if node.Routed, err = a.link.UsedSubnets(""); err != nil {
		return nil, err
	}
	id := make([]byte, 32)
	_, _ = rand.Read(id) // never fails
	routing, err := link.ReadRouting(a.HasBridge)
	if err != nil {
		return nil, err
	}
	withVPNs := node
	withVPNs.Routed = slices.Concat(node.Routed, routing.Subnets)
	def, err := DefineLocal(req, hex.EncodeToString(id), time.Now().UTC(), withVPNs)
	if err != nil { // the routing table of a VPN may claim all private addresses
		def, err = DefineLocal(req, hex.EncodeToString(id), time.Now().UTC(), node)
	}
	if err != nil {
		return nil, err
	}
	n, err := a.newNetwork(def)
	if err != nil {
		return nil, err
	}
	return n, a.checkDevices(n)
}

// RemoveNetwork removes a network that a user created and that no running container is on.
func (a *Attach) RemoveNetwork(ctx context.Context, id string) error {
	a.defining.Lock()
	defer a.defining.Unlock()
	n, err := a.closeNetwork(id)
	if err != nil {
		return err
	}
	if err = a.dismantleNetwork(context.WithoutCancel(ctx), n); err != nil {
		return fmt.Errorf("remove network %s: %w", n.Name, err)
	}
	a.event(events.ActionDestroy, n.summary(), "")
	return nil
}

// closeNetwork keeps containers from connecting to a network, unless it is in use.
func (a *Attach) closeNetwork(id string) (*nodeNetwork, error) {
	n := a.network(id)
	if n == nil || n.Name == onBridge {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", id)
	}
	for _, other := range a.allNetworks() {
		if other.ConfigFrom.Network == n.Name {
			return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "configuration network %q is in use by network %s", n.Name, other.Name)
		}
	}
	a.mu.Lock()
	users := slices.Sorted(maps.Keys(n.macs))
	n.open = len(users) > 0
	a.mu.Unlock()
	if len(users) == 0 {
		return n, nil
	}
	for i, user := range users {
		users[i] = cmp.Or(a.name(user), shortID(user))
	}
	return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "error while removing network: network %s has active endpoints (%s)", n.Name, strings.Join(users, ", "))
}

// dismantleNetwork removes a network's bridge, its file and its rules, in this order. So
// there is never a bridge without a file or without rules.
func (a *Attach) dismantleNetwork(ctx context.Context, n *nodeNetwork) error {
	if err := a.removeBridge(n); err != nil {
		return err
	}
	if err := a.definitions.Remove(n.ID); err != nil {
		return err
	}
	return a.dropNetwork(ctx, n)
}

func (a *Attach) removeBridge(n *nodeNetwork) error {
	if n.bridge == "" {
		return nil
	}
	return a.link.Remove(n.bridge)
}

// dropNetwork removes a network from memory and from the rules.
func (a *Attach) dropNetwork(ctx context.Context, n *nodeNetwork) error {
	a.mu.Lock()
	delete(a.networks, n.ID)
	a.mu.Unlock()
	return a.publish(ctx)
}

// minPrefix is the length of the shortest prefix of an ID that FindNetwork accepts. A
// shorter one, such as "db", may be the name of a network of the swarm.
const minPrefix = 8

// FindNetwork returns the default bridge or a network that a user created, by its name,
// its ID or a prefix of that.
func (a *Attach) FindNetwork(ref string) (found network.Network, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := a.networks[ref]; n != nil {
		return n.Network, true
	}
	for _, n := range a.networks {
		if n.Name == ref {
			return n.Network, true
		}
		if len(ref) >= minPrefix && strings.HasPrefix(n.ID, ref) {
			found, ok = n.Network, true
		}
	}
	return found, ok
}

// HasBridge reports whether a device is the bridge of one of the node's networks.
func (a *Attach) HasBridge(name string) bool {
	return slices.ContainsFunc(a.allNetworks(), func(n *nodeNetwork) bool { return n.bridge == name })
}

func (a *Attach) setNetwork(n *nodeNetwork, open bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.networks[n.ID], n.open = n, open
}

// network returns a network by its ID. It is not nil while a device is reserved on it.
func (a *Attach) network(id string) *nodeNetwork {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.networks[id]
}

// allNetworks returns the default bridge and the users' networks, sorted by name.
func (a *Attach) allNetworks() []*nodeNetwork {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.SortedFunc(maps.Values(a.networks), func(x, y *nodeNetwork) int { return cmp.Compare(x.Name, y.Name) })
}
