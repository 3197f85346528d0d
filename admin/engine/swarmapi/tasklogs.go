package swarmapi

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/exec/logline"
	"skep/store"
	"skep/store/object"
)

// LogAPI serves the logs of services and tasks.
type LogAPI struct {
	Swarm Swarm
	State *swarmstate.State
	// TaskLogs reads the logs of tasks. Containers and Nodes describe their containers.
	TaskLogs   hostapi.TaskLogs
	Containers remote.Containers
	Nodes      *remote.Client
	// KeptLogs returns the ended tasks of a service whose logs this node has. It may be nil.
	KeptLogs func(service string) []logline.Task

	ended endedTasks
}

func (a *LogAPI) taskLogs(w http.ResponseWriter, r *http.Request) error {
	q, err := httpapi.ParseLogRequest(r)
	if err != nil {
		return err
	}
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	t, tty, err := a.taskForLog(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	return httpapi.WriteLog(w, r, q, tty, a.logOf(r.Context(), t, q.Query))
}

func (a *LogAPI) serviceLogs(w http.ResponseWriter, r *http.Request) error {
	q, err := httpapi.ParseLogRequest(r)
	if err != nil {
		return err
	}
	p, err := a.Swarm.Store(r.Context())
	if err != nil {
		return err
	}
	s := p.Snapshot()
	o, err := a.serviceForLog(r.Context(), s, r.PathValue("id"), q.Query)
	if err != nil {
		return err
	}
	c := o.Spec.TaskTemplate.ContainerSpec
	for t := range s.Tasks.By(store.ByService, o.ID) {
		a.ended.expect(s, t)
	}
	kept := a.keptLogs(r.Context(), s, o, q.Query)
	lines := a.mergedLogs(r.Context(), s, o.ID, q.Query, kept)
	if q.Follow {
		lines = a.followedLogs(r.Context(), p, o.ID, q.Query, kept)
	}
	return httpapi.WriteLog(w, r, q, c != nil && c.TTY, lines)
}

// detailsOf returns the details that identify the task of a log line to clients.
func detailsOf(t *object.Task) string {
	return "com.docker.swarm.node.id=" + url.QueryEscape(t.NodeID) +
		",com.docker.swarm.service.id=" + url.QueryEscape(t.ServiceID) +
		",com.docker.swarm.task.id=" + url.QueryEscape(t.ID)
}

// logOf returns a task's log.
func (a *LogAPI) logOf(ctx context.Context, t *object.Task, q logline.Query) iter.Seq2[httpapi.LogEntry, error] {
	return func(yield func(httpapi.LogEntry, error) bool) {
		details := strings.TrimPrefix(a.taskLogDetails(ctx, t)+","+detailsOf(t), ",")
		for line, err := range wholeLines(a.TaskLogs.TaskLogs(ctx, t, q)) {
			if !yield(httpapi.LogEntry{Line: line, Details: details}, err) {
				return
			}
		}
	}
}

// errorsAsLines returns a task's log with an error as its last line, so that one
// task that cannot be read does not hide the others. A container that was removed
// has no log.
func (a *LogAPI) errorsAsLines(ctx context.Context, t *object.Task, q logline.Query) iter.Seq[httpapi.LogEntry] {
	return func(yield func(httpapi.LogEntry) bool) {
		for line, err := range a.logOf(ctx, t, q) {
			switch {
			case err == nil:
				if !yield(line) {
					return
				}
				continue
			case ctx.Err() == nil && !errors.Is(err, errdefs.ErrNotFound):
				yield(httpapi.LogEntry{Line: logline.Warning(time.Now(), err), Details: detailsOf(t)})
			}
			return
		}
	}
}

// hasLog reports whether a task ever had a container.
func hasLog(t *object.Task) bool {
	if t.NodeID == "" {
		return false
	}
	if c := t.Status.ContainerStatus; c != nil && c.ContainerID != "" {
		return true
	}
	rank := object.Rank(t.Status.State)
	return rank >= object.Rank(swarm.TaskStateStarting) && rank <= object.Rank(swarm.TaskStateFailed)
}

// maxSources and maxNodeSources limit how many logs are read at once from all
// other nodes and from one of them. Each is a stream on a shared connection.
const maxSources, maxNodeSources = 96, 24

// mergedLogs returns the existing logs of a service's tasks, ordered by time. Of
// many tasks on other nodes, only one batch at a time is merged.
func (a *LogAPI) mergedLogs(ctx context.Context, s *store.Snapshot, service string, q logline.Query, kept iter.Seq[httpapi.LogEntry]) iter.Seq2[httpapi.LogEntry, error] {
	return func(yield func(httpapi.LogEntry, error) bool) {
		batches := [][]iter.Seq[httpapi.LogEntry]{{kept}}
		for i, tasks := range inBatches(oldestFirst(s.Tasks.By(store.ByService, service)), a.Swarm.Info(ctx).NodeID) {
			if i > 0 {
				batches = append(batches, nil)
			}
			for _, t := range tasks {
				batches[i] = append(batches[i], a.errorsAsLines(ctx, t, q))
			}
		}
		for _, logs := range batches {
			if !mergeLogs(logs, func(line httpapi.LogEntry) bool { return yield(line, nil) }) {
				return
			}
		}
	}
}

func oldestFirst(tasks iter.Seq[*object.Task]) []*object.Task {
	return slices.SortedStableFunc(tasks, func(x, y *object.Task) int { return x.CreatedAt.Compare(y.CreatedAt) })
}

// inBatches returns the tasks that have a log, in batches that may be read at
// once.
func inBatches(tasks []*object.Task, here string) [][]*object.Task {
	var rounds [][]*object.Task
	n, of := 0, map[string]int{}
	for _, t := range tasks {
		if !hasLog(t) {
			continue
		}
		i := 0
		if t.NodeID != here {
			i = max(n/maxSources, of[t.NodeID]/maxNodeSources)
			n++
			of[t.NodeID]++
		}
		for len(rounds) <= i {
			rounds = append(rounds, nil)
		}
		rounds[i] = append(rounds[i], t)
	}
	return rounds
}

// mergeLogs merges logs by time. It returns false if the caller is to stop.
func mergeLogs(logs []iter.Seq[httpapi.LogEntry], yield func(httpapi.LogEntry) bool) bool {
	var sources logSources
	defer func() { sources.stop() }()
	// Open all at once: each may wait for a node that does not reply.
	var opening sync.WaitGroup
	for _, log := range logs {
		src := newLogSource(log)
		sources = append(sources, src)
		opening.Go(src.advance)
	}
	opening.Wait()
	sources = slices.DeleteFunc(sources, func(s *logSource) bool { return s.ended })
	for len(sources) > 0 {
		if !sources.yieldFirst(yield) {
			return false
		}
	}
	return true
}

// followedLogs returns the logs of a service's tasks, present and future, as they
// are written. It ends with ctx, or when the service is removed and its tasks
// have ended.
func (a *LogAPI) followedLogs(ctx context.Context, p store.Proposer, service string, q logline.Query, kept iter.Seq[httpapi.LogEntry]) iter.Seq2[httpapi.LogEntry, error] {
	return func(yield func(httpapi.LogEntry, error) bool) {
		for line := range kept {
			if !yield(line, nil) {
				return
			}
		}
		following, cancel := context.WithCancel(ctx)
		f := follower{api: a, lines: make(chan httpapi.LogEntry)}
		// Readers end with following, so cancel it before waiting.
		defer f.Wait()
		defer cancel()
		silent := make(chan struct{})
		f.Go(func() {
			defer close(silent)
			f.watch(following, p, service, q)
		})
		for {
			select {
			case line := <-f.lines:
				if !yield(line, nil) {
					return
				}
			case <-silent:
				return
			case <-ctx.Done():
				return
			}
		}
	}
}

// follower reads several logs at once.
type follower struct {
	sync.WaitGroup
	api   *LogAPI
	lines chan httpapi.LogEntry
}

// watch follows the log of each task of the service as soon as it has one. It
// returns when ctx ends, or when the service is removed or q.Until is reached and
// all logs have ended.
func (f *follower) watch(ctx context.Context, p store.Proposer, service string, q logline.Query) {
	var readers sync.WaitGroup
	defer readers.Wait()
	known, queues := map[string]bool{}, endedQueues{}
	var over <-chan time.Time
	if !q.Until.IsZero() {
		timer := time.NewTimer(time.Until(q.Until))
		defer timer.Stop()
		over = timer.C
	}
	var after uint64
	for {
		ch := p.Since(after)
		after = ch.Snapshot.Index
		for _, t := range oldestFirst(changedTasks(ch, service)) {
			if known[t.ID] || !hasLog(t) {
				continue
			}
			known[t.ID] = true
			f.api.ended.expect(ch.Snapshot, t)
			own := q // q changes while the reader runs
			readers.Go(queues.inTurn(t, func() { f.read(ctx, t, own) }))
		}
		// Later tasks are new: show all of their log.
		q.Tail = -1
		if _, ok := ch.Snapshot.Services.Get(service); !ok {
			return
		}
		select {
		case <-ch.Changed:
		case <-over:
			return
		case <-ctx.Done():
			return
		}
	}
}

// endedQueues lets the logs of ended tasks be read one at a time from each node. A history may have
// thousands, and a node serves only so many streams. For each node it has a channel that closes
// when the last log of its queue has been read.
type endedQueues map[string]chan struct{}

// inTurn returns read, which for an ended task first waits for those before it.
func (queues endedQueues) inTurn(t *object.Task, read func()) func() {
	if object.Rank(t.Status.State) <= object.Rank(swarm.TaskStateRunning) {
		return read
	}
	before, done := queues[t.NodeID], make(chan struct{})
	queues[t.NodeID] = done
	return func() {
		defer close(done)
		if before != nil {
			<-before // each read ends with the request
		}
		read()
	}
}

func (f *follower) read(ctx context.Context, t *object.Task, q logline.Query) {
	if ctx.Err() != nil {
		return
	}
	for line := range f.api.errorsAsLines(ctx, t, q) {
		select {
		case f.lines <- line:
		case <-ctx.Done():
			return
		}
	}
}

// changedTasks returns the tasks of a service that may have changed.
func changedTasks(ch store.Changes, service string) iter.Seq[*object.Task] {
	if ch.All {
		return ch.Snapshot.Tasks.By(store.ByService, service)
	}
	return func(yield func(*object.Task) bool) {
		for _, k := range ch.Keys {
			if t, ok := ch.Snapshot.Get(k.Kind, k.ID).(*object.Task); ok && t.ServiceID == service && !yield(t) {
				return
			}
		}
	}
}
