// Package fixedip decides whether a service's task can have the fixed IP address that its spec asks for.
//
// All tasks of such a service have the same address, so the service may run only one task at a time. A new task gets
// the address without waiting for the old one to stop, because the old one may be on a node that never responds again.
// While both have it, nodes send to the task in the most active state.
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

// On returns the addresses that a spec asks for on the network with an ID. [Check] has refused invalid ones.
func On(spec *swarm.TaskSpec, network string) []netip.Addr {
	for _, n := range spec.Networks {
		if n.Target == network {
			list, _ := labelspec.FixedAddresses(n.DriverOpts)
			return list
		}
	}
	return nil
}

// Check returns an error if the task of a service could not have its fixed addresses. The spec must name its networks by
// ID. id is the service's ID, and is empty for a new service.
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

// Crowded returns the reason why a service could run two tasks at a time, or "" if it cannot.
func Crowded(spec *swarm.ServiceSpec) string {
	several := func(n *uint64) bool { return n != nil && *n > 1 }
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	mode := spec.Mode
	severalReplicas := mode.Replicated != nil && several(mode.Replicated.Replicas)
	concurrentJob := mode.ReplicatedJob != nil && several(mode.ReplicatedJob.MaxConcurrent)
	switch {
	case object.IsGlobal(mode), severalReplicas, concurrentJob:
		return "the service runs more than one task at a time"
	case startsFirst(spec.UpdateConfig), startsFirst(spec.RollbackConfig):
		return "the update order start-first would run two tasks with the same address"
	}
	return ""
}

// Obstacle returns the reason why the task of a service cannot have an address of a network now, or "". Unlike [Check],
// it also counts the tasks of other services that are still stopping.
func Obstacle(snap *store.Snapshot, service string, n *object.Network, a netip.Addr) string {
	return obstacle(snap, service, n, a, func(t *object.Task) bool { return !object.Over(t) })
}

// stays reports whether a task will keep its addresses. A task that is being stopped will not, so [Check] accepts a
// service that asks for its address, and that service waits.
func stays(snap *store.Snapshot, t *object.Task) bool {
	s, exists := snap.Services.Get(t.ServiceID)
	return exists && !s.PendingDelete && !object.Over(t) && !object.Ended(t.DesiredState)
}

// obstacle implements [Obstacle]. holds reports whether a task counts as occupying its addresses.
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
		return fmt.Sprintf("%s already has that address on network %s: choose another address, or remove the stack and deploy it again, which reserves the address", holder, n.Spec.Name)
	}
	return ""
}

// isHost reports whether a is in subnet, and is neither its network address nor its broadcast address.
func isHost(subnet netip.Prefix, a netip.Addr) bool {
	broadcast := a.Is4() && !subnet.Contains(a.Next())
	return subnet.Contains(a) && a != subnet.Addr() && !broadcast
}

// holderOf names the service, task or container that has an address, or returns "". It ignores the tasks and the fixed
// addresses of the given service.
func holderOf(snap *store.Snapshot, service, network string, a netip.Addr, holds func(*object.Task) bool) string {
	has := func(n object.TaskNetwork) bool {
		return n.ID == network && slices.ContainsFunc(n.Addresses, func(p netip.Prefix) bool { return p.Addr() == a })
	}
	for s := range snap.Services.All() {
		isVIP := slices.ContainsFunc(s.Endpoint.VirtualIPs, func(v swarm.EndpointVirtualIP) bool { return v.NetworkID == network && v.Addr.Addr() == a })
		isFixedForOther := s.ID != service && slices.Contains(On(&s.Spec.TaskTemplate, network), a)
		if isVIP || isFixedForOther {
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
