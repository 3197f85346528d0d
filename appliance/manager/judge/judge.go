// Package judge compares the answers of an update's new tasks with those of the old ones.
//
// Each proxy remembers the outcomes of every task's latest requests. While an update of a service with
// routes has tasks in their monitor period, the leader asks all proxies twice a second, and writes its
// verdict into the status of those tasks. Package replace acts on that.
//
// A wrong verdict takes a good release back, so an error counts only if nothing but the new revision
// explains it. In doubt the update waits for a while, and then goes on. A verdict is withdrawn when its
// task answers well again.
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
	var asked time.Time
	for {
		ch := s.Since(s.Snapshot().Index)
		open := trials(ch.Snapshot, time.Now())
		urgent := slices.ContainsFunc(open, func(tr trial) bool { return len(tr.monitored)+len(tr.moot) > 0 })
		var due time.Time
		if len(open) > 0 {
			due = asked.Add(failedInterval)
		}
		if len(open) == 0 || !urgent && time.Now().Before(due) {
			if err := rest(ctx, ch.Changed, due); err != nil {
				return err
			}
			continue
		}
		asked = time.Now()
		proxies := ask(ctx, ch.Snapshot, traffic)
		var c loop.Changes
		for _, tr := range open {
			c.Update = append(c.Update, tr.verdicts(proxies)...)
		}
		switch err := loop.Write(ctx, s, ch.Snapshot, c, loop.UnitLimit); {
		case err == nil:
			logFailures(ctx, logger, c.Update)
		case !errors.Is(err, store.ErrSequence): // after a conflict the next look decides anew
			return err
		}
		if err := loop.Wait(ctx, nil, time.Now().Add(interval)); err != nil {
			return err
		}
	}
}

// logFailures keeps the reasons, which a rollback removes from the tasks.
func logFailures(ctx context.Context, logger *slog.Logger, tasks []object.Object) {
	for _, o := range tasks {
		if t, ok := o.(*object.Task); ok && t.Reason == object.ReasonFailsRequests {
			logger.WarnContext(ctx, "a new task fails its requests", "service", t.ServiceID, "task", t.ID, "why", t.Status.Err)
		}
	}
}

// rest waits for a change or a time, and lets more gather: each look goes through all services.
func rest(ctx context.Context, changed <-chan struct{}, until time.Time) error {
	if err := loop.Wait(ctx, changed, until); err != nil {
		return err
	}
	return loop.Wait(ctx, nil, time.Now().Add(interval/5))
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
