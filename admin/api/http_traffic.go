package api

import (
	"net/netip"
	"time"

	"skep/store/latency"
)

// Each node's HTTP proxy counts the requests that it serves. These types carry the counters and the access log to
// their readers: the status of routes, the metrics, and the leader, which compares the outcomes of old and new tasks
// during an update. "Total" counts since the proxy started, and "Recent" covers the last five minutes.

// HTTPCounts are requests by the class of their status: 1xx is at index 0, and 5xx at index 4.
type HTTPCounts [5]uint64

// Add adds other to c.
func (c *HTTPCounts) Add(other HTTPCounts) {
	for i, n := range other {
		c[i] += n
	}
}

// Sum returns the number of all requests.
func (c *HTTPCounts) Sum() (n uint64) {
	for _, more := range c {
		n += more
	}
	return n
}

// Errors returns the number of requests with a status from 500 on.
func (c *HTTPCounts) Errors() uint64 { return c[4] }

// HTTPTraffic has the counters of one node's proxy. They begin again with each process of it.
type HTTPTraffic struct {
	// Running is false on a node without a proxy.
	Running     bool
	Connections int
	// Total and Recent are by the name of the service, which is empty for requests without a route.
	Total, Recent map[string]HTTPCounts
	// Refused counts connections, requests and datagrams by reason.
	Refused map[string]uint64
	// Tasks are by the name of the service and the task's address. A task stays a while after its end.
	Tasks map[string]map[netip.Addr]HTTPOutcomes `json:",omitempty"`
	// Routes are those that have had requests.
	Routes []RouteTraffic `json:",omitempty"`
	// Unlogged counts the requests that the access log lacks.
	Unlogged uint64 `json:",omitempty"`
	// Disabled is set until the node has tried to bind the ports 80 and 443.
	Disabled bool `json:",omitempty"`
	// Fault is why the node cannot serve sites, such as a port that another program has.
	Fault string `json:",omitempty"`
}

// RouteTraffic has the times that a route's tasks took to begin their responses, and counts its requests.
type RouteTraffic struct {
	Service, Name string
	Total, Recent latency.Histogram
	// Errors are the requests with a status of 500 or above, and those for which the client waited in vain.
	Requests, Errors uint64 `json:",omitempty"`
}

// HTTPOutcomes are those of the latest requests that one task has had from one proxy.
type HTTPOutcomes struct {
	// Failed has a bit for each request, the latest lowest. It is set for a status of 500 or above, and
	// if the client has waited in vain. It is not set for a task's own 503, which a program sends on
	// purpose, as for maintenance.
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

// HTTPRequest is a request that a proxy has answered.
type HTTPRequest struct {
	// Sequence grows with each request of a node.
	Sequence           uint64
	Time               time.Time
	Duration           time.Duration
	Client             string
	Method, Host, Path string
	Status             int
	Bytes              int64
	Service            string
	// Task is the ID of the task that answered, or failed to.
	Task string `json:",omitempty"`
	// Cause is why the proxy has answered itself, or has cut the response.
	Cause string `json:",omitempty"`
}
