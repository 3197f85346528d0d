// Package judge fails a rolling update whose new tasks run, but respond to HTTP requests with errors. It compares their
// responses with those of the old tasks.
//
// Each node's proxy remembers the outcomes of every task's latest requests. While an update of a service with HTTP
// routes has tasks in their monitor period, the leader asks all proxies twice a second, and writes its verdict into
// the status of those tasks. Package replace then pauses the update or rolls it back.
//
// A wrong verdict would roll back a good release, so an error counts only if nothing but the new revision explains
// it. If the evidence is unclear, the update waits for a while and then continues. A verdict is withdrawn when its
// task responds correctly again.
package judge

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
)

const (
	interval   = 500 * time.Millisecond
	askTimeout = 2 * time.Second
	// failedInterval is the interval while no update waits, and only failed tasks are watched.
	failedInterval = 2 * time.Second
)

// Traffic asks a node for the counters of its proxy.
type Traffic func(ctx context.Context, node string) (api.HTTPTraffic, error)

// Run judges until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer, traffic Traffic, logger *slog.Logger) error {
	lastAsked := time.Now().Add(-failedInterval)
	var lastMonitored []string
	for {
		ch := s.Since(s.Snapshot().Index)
		services := trials(ch.Snapshot, time.Now())
		monitored := monitoredIDs(services)
		// The update of a site without visitors goes on at the first verdict, so a new task gets that at once.
		hasNewTask := slices.ContainsFunc(monitored, func(id string) bool { return !slices.Contains(lastMonitored, id) })
		due := nextPass(services, lastAsked)
		if !hasNewTask && (due.IsZero() || time.Now().Before(due)) {
			if err := awaitChange(ctx, ch.Changed, due); err != nil {
				return err
			}
			continue
		}
		lastMonitored = monitored
		proxies := ask(ctx, ch.Snapshot, traffic)
		lastAsked = time.Now()
		var c loop.Changes
		for _, tr := range services {
			c.Update = append(c.Update, tr.verdicts(proxies)...)
		}
		switch err := loop.Write(ctx, s, ch.Snapshot, c, loop.UnitLimit); {
		case err == nil:
			logFailures(ctx, logger, c.Update)
		case !errors.Is(err, store.ErrSequence): // after a conflict, the next pass decides again
			return err
		}
	}
}

func monitoredIDs(services []trial) (ids []string) {
	for _, tr := range services {
		for _, t := range tr.monitored {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// nextPass returns when to ask the proxies again, or zero if there is nothing to judge.
func nextPass(services []trial, lastAsked time.Time) time.Time {
	// An update waits for the verdict on these tasks. Tasks that have failed already are checked less often.
	isUrgent := slices.ContainsFunc(services, func(tr trial) bool { return len(tr.monitored)+len(tr.moot) > 0 })
	switch {
	case isUrgent:
		return lastAsked.Add(interval)
	case len(services) > 0:
		return lastAsked.Add(failedInterval)
	}
	return time.Time{}
}

// logFailures logs the verdicts, because a rollback removes them from the tasks.
func logFailures(ctx context.Context, logger *slog.Logger, tasks []object.Object) {
	for _, o := range tasks {
		if t, ok := o.(*object.Task); ok && t.Reason == object.ReasonFailsRequests {
			logger.WarnContext(ctx, "a new task responds to HTTP requests with errors", "service", t.ServiceID, "task", t.ID, "why", t.Status.Err)
		}
	}
}

// awaitChange waits until the store changes, or until the given time if that is not zero. It then pauses briefly to
// batch further changes, because each pass reads all services.
func awaitChange(ctx context.Context, changed <-chan struct{}, until time.Time) error {
	if err := loop.Wait(ctx, changed, until); err != nil {
		return err
	}
	return loop.Wait(ctx, nil, time.Now().Add(interval/10))
}

// ask returns the counters of the proxies that answer.
func ask(ctx context.Context, s *store.Snapshot, traffic Traffic) (all []api.HTTPTraffic) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for n := range s.Nodes.All() {
		if n.Status.State != swarm.NodeStateReady || !httproute.Runs(s, n) {
			continue
		}
		asking.Go(func() {
			if t, err := traffic(ctx, n.ID); err == nil {
				mu.Lock()
				defer mu.Unlock()
				all = append(all, t)
			}
		})
	}
	asking.Wait()
	return all
}
