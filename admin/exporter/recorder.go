package exporter

import (
	"context"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"skep/store"
	"skep/store/object"
)

// Recorder counts what happens between scrapes. Many goroutines may use it.
type Recorder struct {
	registry       *prometheus.Registry
	commits, plans prometheus.Histogram

	mu       sync.Mutex
	failures map[string]uint64 // guarded by mu; by the service's ID
}

// NewRecorder returns a recorder, which also has the usual metrics of a Go process.
func NewRecorder() *Recorder {
	histogram := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(0.0005, 2, 15)})
	}
	r := &Recorder{
		registry: prometheus.NewRegistry(),
		commits:  histogram("skep_raft_commit_duration_seconds", "The time until a change to the swarm's state is committed and applied. Only the leader records it."),
		plans:    histogram("skep_scheduler_plan_duration_seconds", "The time taken to choose nodes for a batch of tasks. Only the leader records it."),
		failures: map[string]uint64{},
	}
	r.registry.MustRegister(r.commits, r.plans, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// Committed records how long a change took.
func (r *Recorder) Committed(took time.Duration) { r.commits.Observe(took.Seconds()) }

// Scheduled records how long a plan of the scheduler took.
func (r *Recorder) Scheduled(took time.Duration) { r.plans.Observe(took.Seconds()) }

// Watch counts failed tasks until ctx ends. The store keeps only the last few of a slot.
func (r *Recorder) Watch(ctx context.Context, s store.Proposer) error {
	began := time.Now()
	for before := s.Snapshot(); ; {
		ch := s.Since(before.Index)
		r.countFailures(before, ch, began)
		before = ch.Snapshot
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// countFailures ignores failures from before began: a manager that starts applies its log
// again.
func (r *Recorder) countFailures(before *store.Snapshot, ch store.Changes, began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	count := func(t *object.Task) {
		if !failed(t) || t.UpdatedAt.Before(began) {
			return
		}
		if old, ok := before.Tasks.Get(t.ID); !ok || !failed(old) {
			r.failures[t.ServiceID]++
		}
	}
	if ch.All {
		for t := range ch.Snapshot.Tasks.All() {
			count(t)
		}
	}
	for _, k := range ch.Keys {
		switch o := ch.Snapshot.Get(k.Kind, k.ID).(type) {
		case *object.Task:
			count(o)
		case nil: // it may have been a service
			delete(r.failures, k.ID)
		}
	}
}

func failed(t *object.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

func (r *Recorder) failuresOf(service string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures[service]
}
