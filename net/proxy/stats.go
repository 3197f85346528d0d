package proxy

import (
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// The reasons in [Stats.Refused].
const (
	RefusedFull      = "full"      // too many connections, requests or UDP sessions
	RefusedClient    = "client"    // too many of one client
	RefusedMemory    = "memory"    // too much memory in use
	RefusedHandshake = "handshake" // a name without a certificate
	RefusedMalformed = "malformed" // an invalid or ambiguous host or path
	RefusedAddress   = "address"   // a client that the route does not allow
	RefusedRate      = "rate"      // too many requests for the route's rate limit
	RefusedPassword  = "password"  // a wrong password
	RefusedLogins    = "logins"    // too many passwords to check
	RefusedNoTask    = "no-task"   // a relay that reaches no task
	RefusedShare     = "share"     // too many of one service, in a crowded proxy
	RefusedFiles     = "files"     // too many open files
	RefusedBalancer  = "balancer"  // a balancer without a valid header of the PROXY protocol
	RefusedLoop      = "loop"      // a redirect to HTTPS for a visitor who already uses it at a CDN
)

// StatusGone is the status of a request whose client left before the answer.
const StatusGone = 499

// CauseHung is the cause of such a request if the client has waited long for the task.
const CauseHung = "the task did not respond before the client gave up"

const (
	// RecentTime is the time that [ServiceStats.Recent] covers.
	RecentTime = 5 * time.Minute
	buckets    = 20
	// KeptRequests is the number of requests that a proxy remembers.
	KeptRequests = 2000
	maxText      = 200
)

// Stats are the counters of one proxy.
type Stats struct {
	Started time.Time
	// Connections are those of HTTP and of relays. Sessions are those of UDP.
	Connections, Sessions int
	OpenRequests          int
	// Services are by name. Requests that have no route count for "".
	Services map[string]ServiceStats
	// Refused counts connections, requests and datagrams by reason, such as [RefusedFull].
	Refused map[string]uint64
	// Routes are those that have had requests.
	Routes []RouteStats `json:",omitempty"`
	// Unlogged counts the requests that the access log lacks, because the node did not fetch them in time.
	Unlogged uint64 `json:",omitempty"`
}

// ServiceStats counts the requests that have ended: since the start, and in the last [RecentTime].
type ServiceStats struct {
	Total, Recent Counts
	// Tasks are by address.
	Tasks map[netip.Addr]Outcomes `json:",omitempty"`
}

// Counts are by class of status: 1xx is at index 0, and 5xx at index 4.
type Counts [5]uint64

// Request is a request that has ended. Its texts are printable ASCII without spaces.
type Request struct {
	// Sequence grows with each request, also from one proxy of a node to the next.
	Sequence           uint64
	Time               time.Time // of its end
	Duration           time.Duration
	Client             netip.Addr
	Method, Host, Path string // without the query
	Status             int
	Bytes              int64 // of the response's body
	Service            string
	// Backend has answered, or was the last that failed to. It is zero if none was tried. Task is its ID.
	Backend netip.AddrPort
	Task    string `json:",omitempty"`
	// Cause is why the proxy has answered itself, or has cut the response. It has spaces.
	Cause string `json:",omitempty"`
}

// impatient reports whether the client has left too soon for the task to be blamed.
func (r *Request) impatient() bool { return r.Status == StatusGone && r.Cause == "" }

// counter belongs to one service. But for running, it is guarded by the journal's mu.
type counter struct {
	running atomic.Int64
	total   Counts
	recent  *[buckets]bucket // nil until the first request
	tasks   taskOutcomes
}

type bucket struct {
	period int64
	counts [5]uint32
}

// journal has the counters and the latest requests.
type journal struct {
	started time.Time

	mu       sync.Mutex
	services map[string]*counter        // guarded by mu
	refused  map[string]uint64          // guarded by mu
	refusals map[string]Refusal         // guarded by mu
	routes   map[routeKey]*routeCounter // guarded by mu
	redirect lastRedirect               // guarded by mu
	spool    spool                      // guarded by mu
	unlogged uint64                     // guarded by mu
	ring     []line                     // guarded by mu
	count    uint64                     // guarded by mu
}

// line is a Request whose texts are in a buffer that is reused.
type line struct {
	Request
	method, host, path []byte
}

func (j *journal) period(t time.Time) int64 { return int64(t.Sub(j.started) / (RecentTime / buckets)) }

func (j *journal) minute(t time.Time) int64 { return int64(t.Sub(j.started) / time.Minute) }

// follow keeps the counters of these routes' services, and returns them. The map is not changed later.
func (j *journal) follow(routes []Route) map[string]*counter {
	j.mu.Lock()
	defer j.mu.Unlock()
	next := map[string]*counter{}
	keep := func(name string) {
		if next[name] = j.services[name]; next[name] == nil {
			next[name] = &counter{}
		}
	}
	keep("")
	for i := range routes {
		keep(routes[i].Service)
	}
	for name, serving := range servingAddresses(routes) {
		next[name].tasks = next[name].tasks.follow(serving, time.Now())
	}
	j.services = next
	return next
}

func (j *journal) refuse(reason string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.refused[reason]++
}

func (j *journal) record(e *entry) {
	c, r := e.counter, &e.log
	class, period := min(max(r.Status/100, 1), 5)-1, j.period(r.Time)
	j.mu.Lock()
	defer j.mu.Unlock()
	c.add(class, period)
	c.tasks.add(r)
	if e.own != nil {
		e.own.requests++
		if failure(r) != "" && !r.impatient() {
			e.own.errors++
		}
	}
	if e.tried && !r.impatient() {
		e.own.health.add(r.Time, failure(r))
	}
	if e.answered > 0 {
		if e.own.times == nil {
			e.own.times = &routeTimes{}
		}
		e.own.times.add(j.minute(r.Time), e.answered)
	}
	if len(j.ring) < KeptRequests {
		j.ring = append(j.ring, line{})
	}
	l := &j.ring[j.count%KeptRequests]
	j.count++
	l.Request = *r
	l.Sequence = uint64(j.started.UnixMicro()) + j.count
	if len(j.spool.lines) >= maxSpool {
		j.unlogged++
	} else if j.spool.on {
		j.spool.lines = l.AppendLine(j.spool.lines)
	}
	l.method, l.host, l.path = keepText(l.method, r.Method), keepText(l.host, r.Host), keepText(l.path, r.Path)
	l.Method, l.Host, l.Path = "", "", "" // they would keep the whole header in memory
}

func keepText(buffer []byte, text string) []byte {
	return append(buffer[:0], text[:min(len(text), maxText)]...)
}

func (c *counter) add(class int, period int64) {
	c.total[class]++
	if c.recent == nil {
		c.recent = new([buckets]bucket)
	}
	b := &c.recent[period%buckets]
	if b.period != period {
		*b = bucket{period: period}
	}
	b.counts[class]++
}

func (c *counter) stats(period int64, now time.Time) ServiceStats {
	s := ServiceStats{Total: c.total, Tasks: c.tasks.shown(now)}
	for i := 0; c.recent != nil && i < buckets; i++ {
		if b := &c.recent[i]; period-b.period < buckets {
			for class, n := range b.counts {
				s.Recent[class] += uint64(n)
			}
		}
	}
	return s
}

func (j *journal) stats(now time.Time) Stats {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := Stats{Started: j.started, Services: map[string]ServiceStats{}, Refused: maps.Clone(j.refused)}
	for name, c := range j.services {
		s.Services[name] = c.stats(j.period(now), now)
	}
	for key, c := range j.routes {
		if c.requests == 0 {
			continue
		}
		route := RouteStats{Service: key.service, Name: key.name, Requests: c.requests, Errors: c.errors}
		if c.times != nil {
			route.Total = c.times.total
			route.Recent = c.times.recent(j.minute(now))
		}
		s.Routes = append(s.Routes, route)
	}
	s.Unlogged = j.unlogged
	return s
}

func (j *journal) requests(after uint64) (all []Request) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for n := j.count - uint64(len(j.ring)); n < j.count; n++ {
		if l := &j.ring[n%KeptRequests]; l.Sequence > after {
			r := l.Request
			r.Method, r.Host, r.Path = printable(l.method), printable(l.host), printable(l.path)
			all = append(all, r)
		}
	}
	return all
}

func printable(text []byte) string { return string(appendPrintable(nil, string(text))) }
