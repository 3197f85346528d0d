package proxy

import (
	"math"
	"net/netip"
	"time"
)

// A new version of a service may pass its health check and still fail real requests. So the proxy records the results of
// each task's last 64 requests. During an update, the leader compares those of the new tasks with those of the old ones,
// and can stop the update. [Outcomes] is the form in which they are reported.

// Outcomes are those of the latest requests that one task has had, by which the leader judges an update.
type Outcomes struct {
	// Failed has a bit for each request, the latest lowest. It is set for a status of 500 or above, and
	// if the client has waited in vain.
	Failed uint64
	// Count is the number of those requests, up to 64.
	Count int
	// Ages has the milliseconds since the end of each, and Paths a hash of its path, the latest first.
	// The proxy of an earlier version has neither, nor Served.
	Ages  []uint32 `json:",omitempty"`
	Paths []uint16 `json:",omitempty"`
	// Served has the bit hash%64 for each path that the task has ever answered without failing.
	Served uint64 `json:",omitempty"`
	// Silent is set if it has been sent requests, and has never begun a response.
	Silent bool `json:",omitempty"`
}

// outcomesKept is how long the outcomes of a task outlive it, for the comparison with its successor.
const outcomesKept = 15 * time.Minute

// taskOutcomes has the outcomes of one service's tasks, by their addresses.
type taskOutcomes map[netip.Addr]*outcomesOf

// keptOutcomes is the number of bits in [Outcomes.Failed].
const keptOutcomes = 64

// outcomesOf records the latest requests of one task.
type outcomesOf struct {
	// failed and served are as in [Outcomes].
	failed, served uint64
	// latest is a ring buffer, whose next position follows from total, the number of all requests. Times are
	// Unix milliseconds.
	latest [keptOutcomes]struct {
		time int64
		path uint16
	}
	total uint64
	// left is when the task was taken out of the routes. It is zero until then.
	left time.Time
}

// follow returns the outcomes to keep after the service's backends have changed to the addresses in serving.
func (all taskOutcomes) follow(serving map[netip.Addr]bool, now time.Time) taskOutcomes {
	next := taskOutcomes{}
	for addr, o := range all {
		switch {
		case o.left.IsZero() && !serving[addr]:
			o.left = now
		case o.left.IsZero(): // it is still a backend
		case serving[addr] || now.Sub(o.left) > outcomesKept:
			continue // it has expired, or a new task has got the address and starts afresh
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

// add records a finished request. One whose client gave up quickly says nothing about the task, and is ignored.
func (all taskOutcomes) add(r *Request) {
	o := all[r.Backend.Addr()]
	if o == nil || r.impatient() {
		return
	}
	path := hashPath(r.Path)
	slot := &o.latest[o.total%keptOutcomes]
	slot.time = r.Time.UnixMilli()
	slot.path = path
	o.total++
	o.failed <<= 1
	if failure(r) != "" {
		o.failed |= 1
	} else {
		o.served |= 1 << (path % 64)
	}
}

// hashPath is FNV-1a, folded to 16 bits. It must not change, because the leader compares the hashes of different
// proxies.
func hashPath(path string) uint16 {
	h := uint32(2166136261)
	for i := range min(len(path), maxText) {
		h = (h ^ uint32(path[i])) * 16777619
	}
	return uint16(h>>16 ^ h)
}

// shown returns the outcomes of the tasks that have had requests.
func (all taskOutcomes) shown(now time.Time) (shown map[netip.Addr]Outcomes) {
	for addr, o := range all {
		if o.total == 0 {
			continue
		}
		if shown == nil {
			shown = map[netip.Addr]Outcomes{}
		}
		out := Outcomes{Failed: o.failed, Served: o.served, Count: int(min(o.total, keptOutcomes))}
		for i := range uint64(out.Count) {
			r := o.latest[(o.total-1-i)%keptOutcomes]
			out.Ages = append(out.Ages, uint32(min(max(now.UnixMilli()-r.time, 0), math.MaxUint32)))
			out.Paths = append(out.Paths, r.path)
		}
		shown[addr] = out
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
