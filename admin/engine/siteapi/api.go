// Package siteapi serves /skep/http: the settings of the HTTP proxy, and its routes with their
// certificates and requests.
package siteapi

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/admin/httpview"
	"skep/admin/machine"
	"skep/pki/dns01"
	"skep/store/errkind"
	"skep/store/latency"
	"skep/store/object"
)

const (
	// askTimeout limits the wait for the counters of all nodes, of which maxAsks are asked at a time.
	askTimeout = 2 * time.Second
	maxAsks    = 32
	maxTraffic = 8 << 20
)

// Proxy is this node's proxy.
type Proxy interface {
	Traffic(ctx context.Context) (httpview.Traffic, error)
	// Requests returns those of the latest requests whose sequence number is above after.
	Requests(ctx context.Context, after uint64) ([]httpview.Request, error)
	// Logged returns the newest requests that a filter selects, also from the access log on disk.
	Logged(ctx context.Context, f httpview.Filter, most int) ([]httpview.Request, error)
}

// API serves the routes.
type API struct {
	State *swarmstate.State
	Nodes *remote.Client
	Proxy Proxy
	DNS   dns01.Resolver
}

// Routes returns the routes.
func (a *API) Routes() []machine.Route {
	return []machine.Route{
		{Pattern: "GET " + httpview.StatusPath, Role: admin.Viewer, Callers: machine.Clients, Handle: a.status},
		{Pattern: "GET " + httpview.RootPath, Role: admin.Viewer, Callers: machine.Clients, Handle: a.root},
		{Pattern: "POST " + httpview.EnablePath, Role: admin.Admin, Audited: true, Callers: machine.Clients, Handle: a.enable},
		{Pattern: "POST " + httpview.DisablePath, Role: admin.Admin, Audited: true, Callers: machine.Clients, Handle: a.disable},
		{Pattern: "POST " + httpview.RenewPath, Role: admin.Operator, Audited: true, Callers: machine.Clients, Handle: a.renew},
		{Pattern: "POST " + httpview.DNSAddPath, Role: admin.Admin, Audited: true, Callers: machine.Clients, Handle: a.addDNS},
		{Pattern: "POST " + httpview.DNSRemovePath, Role: admin.Admin, Audited: true, Callers: machine.Clients, Handle: a.removeDNS},
		{Pattern: "GET " + httpview.TrafficPath, Role: admin.Viewer, Handle: a.traffic},
		{Pattern: "GET " + httpview.RequestsPath, Role: admin.Viewer, Handle: a.requests},
	}
}

func (a *API) status(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	status := View(s, time.Now())
	if len(status.Routes) > 0 && !swarmstate.Stale(r.Context()) {
		recent, times := a.gather(r.Context(), status.Nodes)
		for i, route := range status.Routes {
			status.Routes[i].Recent = recent[route.Service]
			status.Routes[i].Latency = httpview.LatencyOf(times[routeKey{route.Service, route.Name}])
		}
	}
	return machine.Reply(w, status)
}

type routeKey struct{ service, name string }

// gather sums the recent requests of nodes by service, and their times by route. It notes in nodes which
// did not answer.
func (a *API) gather(ctx context.Context, nodes []httpview.Node) (map[string]httpview.Counts, map[routeKey]latency.Histogram) {
	self := a.State.Info(ctx).NodeID
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex
	sums := map[string]httpview.Counts{}
	times := map[routeKey]latency.Histogram{}
	var g errgroup.Group
	g.SetLimit(maxAsks)
	for i, n := range nodes {
		if !n.Up {
			continue
		}
		g.Go(func() error {
			t, err := a.trafficOf(ctx, n.ID, self)
			if err != nil {
				nodes[i].Error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			for service, counts := range t.Recent {
				counts.Add(sums[service])
				sums[service] = counts
			}
			for _, r := range t.Routes {
				key := routeKey{r.Service, r.Name}
				r.Recent.Add(times[key])
				times[key] = r.Recent
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	return sums, times
}

func (a *API) trafficOf(ctx context.Context, node, self string) (httpview.Traffic, error) {
	if node == self {
		return a.Proxy.Traffic(ctx)
	}
	return remote.Get[httpview.Traffic](ctx, a.Nodes, node, httpview.TrafficPath, maxTraffic)
}

func (a *API) traffic(w http.ResponseWriter, r *http.Request) error {
	t, err := a.Proxy.Traffic(r.Context())
	if err != nil {
		return err
	}
	return machine.Reply(w, t)
}

// logged replies with the newest requests that the parameters select, as many as tail says.
func (a *API) logged(w http.ResponseWriter, r *http.Request) error {
	most, err := strconv.Atoi(httpapi.Param(r, "tail"))
	if err != nil || most < 1 || most > httpview.MaxRequests {
		return httpapi.Invalid("tail: want a number from 1 to %d", httpview.MaxRequests)
	}
	filter, err := httpview.ParseFilter(r.URL.Query())
	if err != nil {
		return httpapi.Invalid("%v", err)
	}
	all, err := a.Proxy.Logged(r.Context(), filter, most)
	if err != nil {
		return err
	}
	return machine.Reply(w, all)
}

func (a *API) requests(w http.ResponseWriter, r *http.Request) error {
	if httpapi.Param(r, "tail") != "" {
		return a.logged(w, r)
	}
	text := httpapi.Param(r, "after")
	after, err := strconv.ParseUint(text, 10, 64)
	if err != nil && text != "" {
		return httpapi.Invalid("after: %q is not the sequence number of a request", text)
	}
	all, err := a.Proxy.Requests(r.Context(), after)
	if err != nil {
		return err
	}
	return machine.Reply(w, all)
}

func (a *API) root(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	p, ok := s.Proxies.Get(object.ProxyID)
	if !ok || len(p.Authority.Cert) == 0 {
		return errkind.Errorf(errdefs.ErrNotFound, "the swarm has no authority for sites yet: the leader makes it after skep http enable")
	}
	return machine.Reply(w, httpview.Root{Certificate: string(p.Authority.Cert)})
}
