package store

import (
	"iter"

	"skep/store/object"
)

// TasksOn returns the tasks that hold addresses of a network. It looks only at the tasks of
// services that have such a task.
//
//go:noinline
func (s *Snapshot) TasksOn(network string) iter.Seq[*object.Task] {
	return func(yield func(*object.Task) bool) {
		talliesOf(s).attached.Ascend(attached{network: network}, func(a attached) bool {
			if a.network != network {
				return false
			}
			for t := range s.Tasks.By(ByService, a.service) {
				if t.OnNetwork(network) && !yield(t) {
					return false
				}
			}
			return true
		})
	}
}

// AddressesInUse counts the tasks, services and standalone containers that have addresses, by the ID of the network.
// It reads no task.
func (s *Snapshot) AddressesInUse() map[string]int {
	used := map[string]int{}
	talliesOf(s).attached.Ascend(attached{}, func(a attached) bool {
		used[a.network] += a.tasks
		return true
	})
	for o := range s.Services.All() {
		for _, v := range o.Endpoint.VirtualIPs {
			if v.Addr.Addr().Is4() { // one of IPv6 would count the service twice
				used[v.NetworkID]++
			}
		}
	}
	for a := range s.StandaloneAttachments.All() {
		used[a.Network.ID]++
	}
	return used
}

// attached counts the tasks of a service that hold addresses of a network.
type attached struct {
	network, service string
	tasks            int
}

func (a attached) less(b attached) bool {
	return a.network < b.network || a.network == b.network && a.service < b.service
}

// countAttached adds a task n times to the counts of its networks.
func (s *Snapshot) countAttached(t *object.Task, n int) {
	if len(t.Networks) == 0 || object.Over(t) {
		return
	}
	for _, on := range t.Networks {
		a := attached{network: on.ID, service: t.ServiceID}
		was, _ := talliesOf(s).attached.Get(a)
		if a.tasks = was.tasks + n; a.tasks == 0 {
			talliesOf(s).attached.Delete(a)
		} else {
			talliesOf(s).attached.Set(a)
		}
	}
}
