// Package allocator allocates the resources that must be unique in the swarm:
//
//   - subnets and VNIs of networks
//   - virtual addresses and published ports of services
//   - addresses of tasks and standalone containers
//   - slots of nodes in the routing mesh
//
// A new task becomes pending, and is left to the scheduler, when it has all that it needs.
//
// The objects in the store are the only record of what is allocated, so nothing can leak
// and a new leader has nothing to rebuild. A task holds its addresses until its node
// reports that it has stopped or the task is deleted, whatever its desired state. Between rounds the
// allocator keeps only a summary of that ([ledger]) and the times at which addresses were
// released.
//
// If something cannot be allocated, the reason is written to the network, the attachment,
// or the task, which stays new until the resource is available.
//
// # Reuse
//
// A task also loses its addresses when it is orphaned. A service keeps its address on a
// network that it leaves while its tasks are still there. Addresses are assigned round-robin,
// and a released one is not reused for a minute unless no other is free. A new leader
// continues after the newest object's address, and reads from recently ended tasks which
// addresses were just released. Only this loop may write an address: that makes them unique.
//
// The exception is an address that a service asks for, which its tasks share ([fixedip]).
//
// While a node is absent, the addresses of the tasks that it knew go only to tasks of the same
// services, however long that lasts ([withheld]).
//
// VNIs are also assigned round-robin, because an unreachable node may still have a removed
// network. The node deletes that network when another one gets its VNI. If containers are on it,
// the new network waits and reports that.
//
// Nodes need no address of their own on a network: a /24 holds 253 tasks and virtual
// addresses. Chosen subnets never contain a node's address, and avoid its routes. IPv6 subnets come from a
// range derived from the swarm's ID. A ledger follows the changes of the store, so a
// round's cost is proportional to what changed.
package allocator

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
)

// Routed returns the subnets that the nodes' machines have routes to. It may wait a moment for their reports.
type Routed func(context.Context, *store.Snapshot) []netip.Prefix

// Run allocates until ctx ends or the store fails. routed may be nil.
func Run(ctx context.Context, s store.Proposer, routed Routed) error {
	a := New()
	return loop.Follow(ctx, s, func(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		if routed != nil && kinds(ch)[object.KindNetwork] && len(unallocated(ch.Snapshot)) > 0 {
			a.Routed = routed(ctx, ch.Snapshot)
		}
		return a.Plan(prev, ch, now)
	})
}

// Allocator makes the decisions of one term of leadership. It is not safe for concurrent use.
type Allocator struct {
	// Routed are the subnets that new networks avoid if they can.
	Routed []netip.Prefix

	ledger   *ledger
	withheld withheld
	// waiting are the services and attachments that lack something, or whose last
	// allocation is not in the store yet.
	waiting map[store.Key]bool
	// lastVNI is the VNI that was allocated last; 0 if none was.
	lastVNI uint32
	untold  untold
}

// untold is the beginning of the last round that allocated VNIs: its first network, and the
// VNI before. If the write failed, the next round starts from there again.
type untold struct {
	network string
	after   uint32
}

// New returns an allocator for a new term.
func New() *Allocator { return &Allocator{waiting: map[store.Key]bool{}} }

// round is one call of [Allocator.Plan].
type round struct {
	*Allocator
	snap    *store.Snapshot
	now     time.Time
	changes loop.Changes
	ports   *ports            // made at first use
	mesh    *string           // as is this: the ingress network's ID
	spaces  map[string]*space // by network, as far as they were looked at
	// networks are the networks that this round changed.
	networks map[string]*object.Network
}

// Plan is the allocator's [loop.Plan].
func (a *Allocator) Plan(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
	ch.All = ch.All || a.ledger == nil
	unwritten := a.ledger != nil && a.ledger.seen != prev
	agenda := loop.Agenda{}
	agenda.AddServices(ch)
	var seen *store.Snapshot
	if a.ledger != nil {
		seen = a.ledger.seen
	}
	returned, next := a.withheld.follow(seen, ch, now)
	freed := a.follow(ch, agenda, now) || returned
	r := &round{
		Allocator: a, snap: ch.Snapshot, now: now,
		spaces: map[string]*space{}, networks: map[string]*object.Network{},
	}
	changedKinds := kinds(ch)
	if changedKinds[object.KindNetwork] || changedKinds[object.KindCluster] {
		r.allocateNetworks()
	}
	if ch.All || nodesCameOrWent(prev, ch) {
		r.allocateSlots()
	}
	services, standalone := agenda.Services(), changed(ch, object.KindStandaloneAttachment)
	if freed || unwritten || changedKinds[object.KindNetwork] || changedKinds[object.KindService] || a.withheld.changed {
		// What was released may be enough for waiting objects.
		for k := range a.waiting {
			if k.Kind == object.KindStandaloneAttachment {
				standalone = append(standalone, k.ID)
			} else {
				services = append(services, k.ID)
			}
		}
	}
	r.allocateServices(services)
	r.allocateStandalone(standalone)
	r.storeWithheld()
	return r.changes, next
}

// follow updates the ledger and reports whether something was released.
func (a *Allocator) follow(ch store.Changes, agenda loop.Agenda, now time.Time) (freed bool) {
	if a.ledger == nil {
		a.ledger = newLedger()
	}
	a.ledger.undo(0)
	if ch.All {
		return a.ledger.rebuild(ch.Snapshot, now)
	}
	return a.ledger.follow(ch, agenda, now)
}

// kinds returns the kinds of the changed objects.
func kinds(ch store.Changes) map[object.Kind]bool {
	out := map[object.Kind]bool{}
	for _, k := range ch.Keys {
		out[k.Kind] = true
	}
	if ch.All {
		for _, k := range []object.Kind{object.KindCluster, object.KindNetwork, object.KindService} {
			out[k] = true
		}
	}
	return out
}

// changed returns the IDs of the changed objects of a kind.
func changed(ch store.Changes, kind object.Kind) (ids []string) {
	for _, k := range ch.Keys {
		if k.Kind == kind {
			ids = append(ids, k.ID)
		}
	}
	if ch.All && kind == object.KindStandaloneAttachment {
		for g := range ch.Snapshot.StandaloneAttachments.All() {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// wait marks an object as waiting if it lacks something or was given something in this
// round, and else removes the mark.
func (r *round) wait(k store.Key, waits, given bool) {
	if !waits && !given {
		delete(r.waiting, k)
		return
	}
	r.waiting[k] = true
}

// unique sorts IDs and removes duplicates.
func unique(ids []string) []string {
	slices.Sort(ids)
	return slices.Compact(ids)
}
