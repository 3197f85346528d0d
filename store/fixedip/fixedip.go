// Package fixedip decides whether the task of a service can have the address that its spec asks for.
//
// All tasks of such a service have the same address, so it has one at a time. The next task gets the
// address before the last has ended, because that one may be on a node that never answers again.
// Nodes send to the task in the most active state.
package fixedip

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// On returns the addresses that a spec asks for on a network. [Check] has refused wrong ones.
func On(spec *swarm.TaskSpec, network string) []netip.Addr {
	for _, n := range spec.Networks {
		if n.Target == network {
			list, _ := labelspec.FixedAddresses(n.DriverOpts)
			return list
		}
	}
	return nil
}

// Check refuses a spec whose task could not have its addresses. Its networks are resolved, and id is
// empty for a new service.
func Check(snap *store.Snapshot, id string, spec *swarm.ServiceSpec) error {
	for _, target := range spec.TaskTemplate.Networks {
		wanted, err := labelspec.FixedAddresses(target.DriverOpts)
		if err != nil {
			return fmt.Errorf("driver-opt %w", err)
		}
		n, exists := snap.Networks.Get(target.Target)
		for _, a := range wanted {
			why := Crowded(spec)
			if why == "" && exists {
				why = obstacle(snap, id, n, a, func(t *object.Task) bool { return stays(snap, t) })
			}
			if why != "" {
				return fmt.Errorf("the service cannot have the address %s: %s", a, why)
			}
		}
	}
	return nil
}

// Crowded returns why two tasks of a service could run at a time, or "".
func Crowded(spec *swarm.ServiceSpec) string {
	several := func(n *uint64) bool { return n != nil && *n > 1 }
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	switch mode := spec.Mode; {
	case object.IsGlobal(mode), mode.Replicated != nil && several(mode.Replicated.Replicas), mode.ReplicatedJob != nil && several(mode.ReplicatedJob.MaxConcurrent):
		return "it has more than one task at a time"
	case startsFirst(spec.UpdateConfig), startsFirst(spec.RollbackConfig):
		return "the order start-first would run two tasks with it"
	}
	return ""
}

// Obstacle returns why the task of a service cannot have an address of a network, or "".
func Obstacle(snap *store.Snapshot, service string, n *object.Network, a netip.Addr) string {
	return obstacle(snap, service, n, a, func(t *object.Task) bool { return !object.Over(t) })
}

// stays reports whether a task keeps its addresses. A new service can wait for one that is on its way out.
func stays(snap *store.Snapshot, t *object.Task) bool {
	s, exists := snap.Services.Get(t.ServiceID)
	return exists && !s.PendingDelete && !object.Over(t) && !object.Ended(t.DesiredState)
}

func obstacle(snap *store.Snapshot, service string, n *object.Network, a netip.Addr, holds func(*object.Task) bool) string {
	ipam := n.IPAMOptions
	if ipam == nil {
		ipam = n.Spec.IPAMOptions // the allocator has not seen it yet
	}
	if ipam == nil || !slices.ContainsFunc(ipam.Configs, func(c swarm.IPAMConfig) bool { return isHost(c.Subnet, a) }) {
		return fmt.Sprintf("it is not in a subnet of network %s", n.Spec.Name)
	}
	if slices.ContainsFunc(ipam.Configs, func(c swarm.IPAMConfig) bool { return c.Gateway == a }) {
		return fmt.Sprintf("it is the gateway of network %s", n.Spec.Name)
	}
	if holder := holderOf(snap, service, n.ID, a, holds); holder != "" {
		return fmt.Sprintf("%s has it on network %s: choose another, or remove the stack and deploy it again, which reserves the address", holder, n.Spec.Name)
	}
	return ""
}

func isHost(subnet netip.Prefix, a netip.Addr) bool {
	broadcast := a.Is4() && !subnet.Contains(a.Next())
	return subnet.Contains(a) && a != subnet.Addr() && !broadcast
}

// holderOf names what has an address, other than the tasks of one service.
func holderOf(snap *store.Snapshot, service, network string, a netip.Addr, holds func(*object.Task) bool) string {
	has := func(n object.TaskNetwork) bool {
		return n.ID == network && slices.ContainsFunc(n.Addresses, func(p netip.Prefix) bool { return p.Addr() == a })
	}
	for s := range snap.Services.All() {
		isVIP := slices.ContainsFunc(s.Endpoint.VirtualIPs, func(v swarm.EndpointVirtualIP) bool { return v.NetworkID == network && v.Addr.Addr() == a })
		if isVIP || s.ID != service && slices.Contains(On(&s.Spec.TaskTemplate, network), a) {
			return "service " + s.Spec.Name
		}
	}
	for t := range snap.Tasks.All() {
		if t.ServiceID != service && holds(t) && slices.ContainsFunc(t.Networks, has) {
			return "task " + t.ID
		}
	}
	for c := range snap.StandaloneAttachments.All() {
		if has(c.Network) {
			return "container " + c.Name
		}
	}
	return ""
}
