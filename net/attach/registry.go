// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/network"

	"skep/net/dns"
	"skep/net/endpoint"
	"skep/net/ipam"
	"skep/net/publish"
)

// registry has the node's networks and endpoints in memory, reserves their addresses and ports, and announces changes.
// One lock covers them all, so that no network is removed while an endpoint takes an address in it.
type registry struct {
	bridge *defaultBridge
	scope  scope
	name   func(id string) string
	names  func(map[string]*dns.Network)
	events func(events.Message)
	log    *slog.Logger

	mu       sync.Mutex              // guards all below
	networks map[string]*nodeNetwork // by ID
	records  map[string]*record      // a record in it is not changed, but replaced
	pool     *ipam.Pool              // the default bridge's
	ports    *publish.Ports          // its system calls do not block
}

func (reg *registry) record(id string) *record {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.records[id]
}

func (reg *registry) setRecord(r *record) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.records[r.Requested.ID] = r
}

func (reg *registry) deleteRecord(id string) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(reg.records, id)
}

func (reg *registry) endpointIDs() []string {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.Collect(maps.Keys(reg.records))
}

// Attachment returns the attachment of an endpoint.
func (reg *registry) Attachment(id string) (endpoint.Attachment, bool) {
	r := reg.record(id)
	if r == nil {
		return endpoint.Attachment{}, false
	}
	return r.attachment(), true
}

// Attachments returns all attachments, in no order.
func (reg *registry) Attachments() []endpoint.Attachment {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	list := make([]endpoint.Attachment, 0, len(reg.records))
	for _, r := range reg.records {
		list = append(list, r.attachment())
	}
	return list
}

// minPrefix is the length of the shortest prefix of an ID that FindNetwork accepts. A
// shorter one, such as "db", may be the name of a network of the swarm.
const minPrefix = 8

// FindNetwork returns the default bridge or a network that a user created, by its name,
// its ID or a prefix of that.
func (reg *registry) FindNetwork(ref string) (found network.Network, ok bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if n := reg.networks[ref]; n != nil {
		return n.Network, true
	}
	for _, n := range reg.networks {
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
func (reg *registry) HasBridge(name string) bool {
	return slices.ContainsFunc(reg.allNetworks(), func(n *nodeNetwork) bool { return n.bridge == name })
}

func (reg *registry) setNetwork(n *nodeNetwork, open bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.networks[n.ID], n.open = n, open
}

func (reg *registry) deleteNetwork(id string) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(reg.networks, id)
}

// network returns a network by its ID. It is not nil while a device is reserved on it.
func (reg *registry) network(id string) *nodeNetwork {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.networks[id]
}

// allNetworks returns the default bridge and the users' networks, sorted by name.
func (reg *registry) allNetworks() []*nodeNetwork {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.SortedFunc(maps.Values(reg.networks), func(x, y *nodeNetwork) int { return cmp.Compare(x.Name, y.Name) })
}

func (reg *registry) nextAddress() netip.Addr {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.pool.Next()
}

// borrowAddress reserves an address on the default bridge that belongs to no endpoint.
func (reg *registry) borrowAddress() (addr netip.Addr, giveBack func(), err error) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	addr, err = reg.pool.Take(time.Now())
	return addr, func() {
		reg.mu.Lock()
		defer reg.mu.Unlock()
		reg.pool.Release(addr, time.Now())
	}, err
}
