// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/network"

	"skep/net/ipam"
	"skep/net/link"
	"skep/store/errkind"
)

// definer makes, repairs and removes the networks and their bridges.
type definer struct {
	registry *registry
	filter   *filter
	bridge   *defaultBridge
	link     *link.Conn
	scope    scope
	ranges   []ipam.Range
	onlyIPv6 func() bool
	log      *slog.Logger

	// startingIPv6 is held while the default bridge gets its subnet of IPv6; locked before defining.
	startingIPv6 sync.Mutex
	// defining is held while networks are made, repaired or removed; locked before the filter and the registry.
	defining    sync.Mutex
	definitions LocalStore
}

// CreateNetwork makes a network of this node and returns its ID.
func (df *definer) CreateNetwork(ctx context.Context, req network.CreateRequest) (string, error) {
	df.defining.Lock()
	defer df.defining.Unlock()
	unlock, err := lockBridge(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	n, err := df.define(req)
	if err != nil {
		return "", err
	}
	// The file comes first: the next process finishes a network that has one.
	if err = df.definitions.Save(n.LocalNetwork); err != nil {
		return "", fmt.Errorf("save network %s: %w", n.Name, err)
	}
	ctx = context.WithoutCancel(ctx)
	df.registry.setNetwork(n, false)
	if err = df.filter.publish(ctx); err == nil {
		_, err = df.ensureBridge(n)
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("create network %s: %w", n.Name, err), df.dismantleNetwork(ctx, n))
	}
	df.registry.setNetwork(n, true)
	df.registry.event(events.ActionCreate, n.summary(), "")
	return n.ID, nil
}

// define checks a request against the node's networks and the machine.
func (df *definer) define(req network.CreateRequest) (_ *nodeNetwork, err error) {
	node := LocalNode{Ranges4: df.ranges, Ranges6: []ipam.Range{{Base: df.scope.uniqueLocal(":1::/48"), Bits: 64}}}
	for _, n := range df.registry.allNetworks() {
		node.Networks = append(node.Networks, n.LocalNetwork)
	}
	if node.Connected, err = df.link.ConnectedSubnets(); err != nil {
		return nil, err
	}
	if node.Routed, err = df.link.UsedSubnets(""); err != nil {
		return nil, err
	}
	id := make([]byte, 32)
	_, _ = rand.Read(id) // never fails
	routing, err := link.ReadRouting(df.registry.HasBridge)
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
	n, err := df.newNetwork(def)
	if err != nil {
		return nil, err
	}
	return n, df.checkDevices(n)
}

// RemoveNetwork removes a network that a user created and that no running container is on.
func (df *definer) RemoveNetwork(ctx context.Context, id string) error {
	df.defining.Lock()
	defer df.defining.Unlock()
	n, err := df.registry.closeNetwork(id)
	if err != nil {
		return err
	}
	if err = df.dismantleNetwork(context.WithoutCancel(ctx), n); err != nil {
		return fmt.Errorf("remove network %s: %w", n.Name, err)
	}
	df.registry.event(events.ActionDestroy, n.summary(), "")
	return nil
}

// closeNetwork keeps containers from connecting to a network, unless it is in use.
func (reg *registry) closeNetwork(id string) (*nodeNetwork, error) {
	n := reg.network(id)
	if n == nil || n.Name == onBridge {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", id)
	}
	for _, other := range reg.allNetworks() {
		if other.ConfigFrom.Network == n.Name {
			return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "configuration network %q is in use by network %s", n.Name, other.Name)
		}
	}
	reg.mu.Lock()
	users := slices.Sorted(maps.Keys(n.macs))
	n.open = len(users) > 0
	reg.mu.Unlock()
	if len(users) == 0 {
		return n, nil
	}
	for i, user := range users {
		users[i] = cmp.Or(reg.name(user), shortID(user))
	}
	return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "error while removing network: network %s has active endpoints (%s)", n.Name, strings.Join(users, ", "))
}

// dismantleNetwork removes a network's bridge, its file and its rules, in this order. So
// there is never a bridge without a file or without rules.
func (df *definer) dismantleNetwork(ctx context.Context, n *nodeNetwork) error {
	if err := df.removeBridge(n); err != nil {
		return err
	}
	if err := df.definitions.Remove(n.ID); err != nil {
		return err
	}
	return df.dropNetwork(ctx, n)
}

func (df *definer) removeBridge(n *nodeNetwork) error {
	if n.bridge == "" {
		return nil
	}
	return df.link.Remove(n.bridge)
}

// dropNetwork removes a network from memory and from the rules.
func (df *definer) dropNetwork(ctx context.Context, n *nodeNetwork) error {
	df.registry.deleteNetwork(n.ID)
	return df.filter.publish(ctx)
}
