package proxy

import (
	"net/netip"
	"time"
)

// Outcomes are those of the latest requests that one task has had, by which the leader judges an update.
type Outcomes struct {
	// Failed has a bit for each request, the latest lowest. It is set for a status of 500 or above, and
	// if the client has waited in vain.
	Failed uint64
	// Count is the number of those requests, up to 64.
	Count int
	// Silent is set if it has been sent requests, and has never begun a response.
	Silent bool `json:",omitempty"`
}

// outcomesKept is how long the outcomes of a task outlive it, for the comparison with its successor.
const outcomesKept = 15 * time.Minute

// taskOutcomes has the outcomes of one service's tasks, by their addresses.
type taskOutcomes map[netip.Addr]*outcomesOf

type outcomesOf struct {
	Outcomes
	// left is when the task was taken out of the routes. It is zero until then.
	left time.Time
}

// follow returns the outcomes for a service whose routes now lead to these addresses.
func (all taskOutcomes) follow(serving map[netip.Addr]bool, now time.Time) taskOutcomes {
	next := taskOutcomes{}
	for addr, o := range all {
		switch {
		case o.left.IsZero() && !serving[addr]:
			o.left = now
		case o.left.IsZero():
		case serving[addr] || now.Sub(o.left) > outcomesKept:
			continue // an address that returns is another task's
		}
		next[addr] = o
	}
	for addr := range serving {
		if next[addr] == nil {
			next[addr] = &outcomesOf{}
		}
	}
	return next
}

func (all taskOutcomes) add(r *Request) {
	o := all[r.Backend.Addr()]
	if o == nil || r.impatient() {
		return
	}
	o.Failed <<= 1
	o.Count = min(o.Count+1, 64)
	if failure(r) != "" {
		o.Failed |= 1
	}
}

// shown returns the outcomes of the tasks that have had requests.
func (all taskOutcomes) shown() (shown map[netip.Addr]Outcomes) {
	for addr, o := range all {
		if o.Count == 0 {
			continue
		}
		if shown == nil {
			shown = map[netip.Addr]Outcomes{}
		}
		shown[addr] = o.Outcomes
	}
	return shown
}

// addSilent marks the tasks of routes that answer nothing. Their requests may never end, and so have no outcome.
func (s *Stats) addSilent(routes []route) {
	for i := range routes {
		r := &routes[i]
		for _, addr := range r.pool.Silent() {
			service := s.Services[r.Service]
			if service.Tasks == nil {
				service.Tasks = map[netip.Addr]Outcomes{}
			}
			o := service.Tasks[addr]
			o.Silent = true
			service.Tasks[addr] = o
			s.Services[r.Service] = service
		}
	}
}

// servingAddresses returns the addresses that routes lead to, by service.
func servingAddresses(routes []Route) map[string]map[netip.Addr]bool {
	by := map[string]map[netip.Addr]bool{}
	for i := range routes {
		r := &routes[i]
		if by[r.Service] == nil {
			by[r.Service] = map[netip.Addr]bool{}
		}
		for _, b := range r.Backends {
			by[r.Service][b.Addr()] = true
		}
	}
	return by
}
