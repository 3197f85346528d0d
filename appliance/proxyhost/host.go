// Package proxyhost connects a node to its HTTP proxy.
package proxyhost

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/appliance/datadir"
	"skep/exec/containers/procs"
	"skep/net/proxy"
	"skep/net/proxy/process"
)

// Host is the node's side of its HTTP proxy, which is a separate process. It supervises that process, writes the
// access log, and converts the proxy's counters, requests and faults into the types of the API.
type Host struct {
	*process.Supervisor
	log *process.RequestLog
}

// New returns a host, which starts a proxy only when it is given something to serve.
func New(dir *datadir.Dir, logger *slog.Logger) *Host {
	return &Host{log: process.NewRequestLog(dir.Join("access-log")), Supervisor: process.New(process.Config{
		RunDir:  dir.Join("run"),
		Confine: func(pid int) error { return procs.MoveToProxy(dir.Cgroup(), pid, process.MemoryLimit) },
		Logger:  logger,
	})}
}

// Run looks after the proxy, and writes its access log.
func (h *Host) Run(ctx context.Context) error {
	var collecting sync.WaitGroup
	defer collecting.Wait()
	collecting.Go(func() { _ = h.Collect(ctx, h.log) }) // both end with ctx alone
	return h.Supervisor.Run(ctx)
}

// Traffic returns the proxy's counters.
func (h *Host) Traffic(ctx context.Context) (api.HTTPTraffic, error) {
	s, err := h.Stats(ctx)
	t := api.HTTPTraffic{
		Running: !s.Started.IsZero(), Connections: s.Connections, Refused: s.Refused,
		Total: map[string]api.HTTPCounts{}, Recent: map[string]api.HTTPCounts{},
		Tasks: map[string]map[netip.Addr]api.HTTPOutcomes{},
	}
	for service, counts := range s.Services {
		t.Total[service], t.Recent[service] = api.HTTPCounts(counts.Total), api.HTTPCounts(counts.Recent)
		t.Tasks[service] = map[netip.Addr]api.HTTPOutcomes{}
		for addr, o := range counts.Tasks {
			t.Tasks[service][addr] = api.HTTPOutcomes(o)
		}
	}
	for _, r := range s.Routes {
		t.Routes = append(t.Routes, api.RouteTraffic(r))
	}
	t.Unlogged = s.Unlogged
	t.Disabled = !h.TriedHTTP()
	t.Fault = h.NoSites()
	return t, err
}

// Requests returns the requests in the proxy's memory whose sequence number is above after.
func (h *Host) Requests(ctx context.Context, after uint64) ([]api.HTTPRequest, error) {
	requests, err := h.Supervisor.Requests(ctx, after)
	return show(requests), err
}

// Logged returns the newest requests that a filter selects, from the disk and from the proxy's memory.
func (h *Host) Logged(ctx context.Context, f api.HTTPFilter, most int) ([]api.HTTPRequest, error) {
	recent, _ := h.Supervisor.Requests(ctx, 0) // if the proxy has failed, the log on the disk is still read
	requests, err := h.log.Read(ctx, process.RequestQuery{
		Since: f.Since, Until: f.Until, Most: most,
		Match: func(r *proxy.Request) bool { return f.Match(r.Service, r.Time, r.Status, r.Duration) },
	}, recent)
	return show(requests), err
}

func show(requests []proxy.Request) []api.HTTPRequest {
	shown := make([]api.HTTPRequest, len(requests))
	for i, r := range requests {
		shown[i] = api.HTTPRequest{
			Sequence: r.Sequence, Time: r.Time, Duration: r.Duration, Client: r.Client.String(),
			Method: r.Method, Host: r.Host, Path: r.Path, Status: r.Status, Bytes: r.Bytes, Service: r.Service,
			Task: r.Task, Cause: r.Cause,
		}
	}
	return shown
}

// Problems returns the problems of the proxy for "skep status". h may be nil.
func (h *Host) Problems() (all []problems.Problem) {
	if h == nil {
		return nil
	}
	for _, f := range h.Faults() {
		p := problems.New(problems.ProxyFault, "", f.String()).WithPart(partOf(f)).WithHint("skep http ls  # shows routes and certificates")
		if f.Kind == process.FaultPort {
			p.Details = []string{"the proxy starts listening a few seconds after the port becomes free"}
			p.Hint = "ss -lntup  # shows which program uses the port; 'docker ps' shows the ports of containers"
		}
		all = append(all, p)
	}
	if err := h.log.Err(); err != nil {
		all = append(all, problems.New(problems.AccessLogFails, "", err).WithHint("skep system df  # shows what uses the disk space"))
	}
	return append(all, troubles(h.Troubles())...)
}

// NoSites returns a fault that affects all sites, as opposed to one certificate or one relayed port, or "" if there
// is none. h may be nil.
func (h *Host) NoSites() string {
	if h == nil {
		return ""
	}
	for _, f := range h.Faults() {
		ofOneSite := f.Kind == process.FaultCertificate
		ofPublishedPort := f.Service != ""
		if !ofOneSite && !ofPublishedPort {
			return f.String()
		}
	}
	return ""
}

// partOf returns the port or certificate that a fault is about, which distinguishes it from other faults of the
// proxy.
func partOf(f process.Fault) string {
	if f.Kind == process.FaultPort {
		return f.Port.String()
	}
	return f.Certificate
}
