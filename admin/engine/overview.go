package engine

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"skep/admin"
	"skep/admin/overview"
	"skep/admin/problems"
	"skep/appliance/base"
	"skep/store"
	"skep/store/object"
)

const (
	// minOverviewPause and maxOverviewPause limit the time between two events of the
	// overview. An event without changes shows that the connection works.
	minOverviewPause, maxOverviewPause = 250 * time.Millisecond, 2 * time.Second
	// overviewRest is how many times longer a pause is than the work before it, so
	// that a large swarm that changes all the time costs a small part of a CPU.
	overviewRest = 50
)

// dashboardRoutes returns what the dashboard needs besides Docker's routes.
func (a *API) dashboardRoutes() []admin.Route {
	return []admin.Route{
		a.read("GET /skep/overview", a.followOverview),
		a.read("GET /skep/services/{id}/history", a.serviceHistory),
		a.loadRoute(),
		// Audited, because a plan shows whether a secret has the data that was sent.
		a.write(admin.Operator, "POST /skep/stacks/{name}/plan", a.planStack),
		stream(a.write(admin.Admin, "GET /skep/exec/{id}/terminal", a.execTerminal)),
	}
}

// followOverview replies with server-sent events: all records, then their changes.
func (a *API) followOverview(w http.ResponseWriter, r *http.Request) error {
	host, err := a.Host.Info(r.Context())
	if err != nil {
		return err
	}
	send, err := serverSentEvents(w, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	loaded := make(chan struct{}, 1)
	polling.Go(func() { a.pollLoads(ctx, loaded) })
	caller := admin.Caller(ctx)
	var last overview.Tables
	for ctx.Err() == nil {
		changed, led := a.nextChange(ctx)
		begun := time.Now()
		next := a.overviewTables(ctx, led, overview.Status{Host: host.Name, Version: a.Version, User: caller.Name, Role: caller.Role.String()})
		changes := overview.Changes(last, next)
		pause := min(max(minOverviewPause, overviewRest*time.Since(begun)), maxOverviewPause)
		if err = send(changes); err != nil {
			return err
		}
		last = next
		_ = base.Pause(ctx, pause) // the loop ends with ctx
		select {
		case <-changed:
		case <-loaded:
		case <-time.After(maxOverviewPause - pause):
		case <-ctx.Done():
		}
	}
	return nil
}

// nextChange returns a channel that closes at the next change of the swarm's state.
// led is false if this node is no manager or finds no leader.
func (a *API) nextChange(ctx context.Context) (changed <-chan struct{}, led bool) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	p, err := a.Swarm.Store(ctx)
	if err != nil {
		return nil, false
	}
	return p.Since(p.Snapshot().Index).Changed, true
}

func (a *API) overviewTables(ctx context.Context, led bool, status overview.Status) overview.Tables {
	tables := overview.Tables{}
	if s, err := a.Swarm.Replica(); err != nil {
		status.Unavailable = err.Error()
	} else {
		tables = overviewOf(s).Tables(time.Now())
		tables["loads"] = a.loads.Table()
		status.Stale = !led
	}
	f := a.Facts(ctx, a.Swarm.Info(ctx))
	f.Stale = status.Stale
	status.Problems = problems.Find(f)
	tables["status"] = overview.Table{"": status}
	return tables
}

func overviewOf(s *store.Snapshot) overview.Swarm {
	known := map[string]bool{}
	return overview.Swarm{Snapshot: s, Mode: modeOf, Count: serviceStatus, UpToDate: func(t *object.Task) bool { return upToDate(s, t, known) }}
}

// serviceHistory replies with the records of a service's tasks that have ended.
func (a *API) serviceHistory(w http.ResponseWriter, r *http.Request) error {
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	o, err := findService(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, overviewOf(s).History(o.ID))
}

// serverSentEvents begins a reply of events in JSON, compressed if the client accepts that.
func serverSentEvents(w http.ResponseWriter, r *http.Request) (send func(event any) error, err error) {
	out := io.Writer(w)
	if admin.AcceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		out = &immediateWriter{z, z.Flush}
	}
	flush, err := flushed(w, "text/event-stream")
	out = &immediateWriter{out, flush}
	return func(event any) error {
		text, failed := json.Marshal(event)
		if failed == nil {
			_, failed = fmt.Fprintf(out, "data: %s\n\n", text)
		}
		return failed
	}, err
}
