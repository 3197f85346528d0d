package swarmapi

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/exec/logline"
	"skep/store"
	"skep/store/object"
)

// The store keeps only the last few tasks of a service, but nodes keep the logs of older ones ("kept logs"). This
// file lets "service logs --since" include them: the manager asks every node which ended tasks it has logs of, and
// merges those logs by time.

const (
	// maxKeptOpen limits how many kept logs are read at once. If more overlap in time, their lines come out of order.
	maxKeptOpen = 16
	// maxKeptReply limits a node's list, in bytes.
	maxKeptReply = 1 << 20
)

// PeerRoutes returns the routes for managers.
func (a *API) PeerRoutes() []admin.Route {
	return []admin.Route{a.lacksRoute(), a.Router.Read("GET /skep/kept-logs/{id}", func(w http.ResponseWriter, r *http.Request) error {
		return httpapi.WriteJSON(w, http.StatusOK, a.Logs.keptHere(r.PathValue("id")))
	})}
}

func (a *LogAPI) keptHere(service string) []logline.Task {
	if a.KeptLogs == nil {
		return nil
	}
	return a.KeptLogs(service)
}

// endedTask is a task that has left the store, and whose log its node still has.
type endedTask struct {
	logline.Task
	node string
	tty  bool
}

// object returns enough of a stored task to read the log.
func (t endedTask) object() *object.Task {
	return &object.Task{ID: t.ID, ServiceID: t.Service, NodeID: t.node}
}

// shown returns the reply to a client that inspects the task.
func (t endedTask) shown() swarm.Task {
	return swarm.Task{
		ID: t.ID, ServiceID: t.Service, NodeID: t.node, Slot: t.Slot, Meta: swarm.Meta{CreatedAt: t.Started, UpdatedAt: t.Ended},
		Spec: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{TTY: t.tty}}, DesiredState: swarm.TaskStateRemove,
		Status: swarm.TaskStatus{State: swarm.TaskStateShutdown, Timestamp: t.Ended, Message: "only its log is kept"},
	}
}

// endedTasks remembers the tasks whose logs this manager has sent lately. Docker's client inspects the task of each
// log line, and gives up if it is not found, so the manager must answer for tasks that have left the store.
type endedTasks struct {
	mu sync.Mutex
	// Two generations bound the memory: when recent is full, it replaces earlier.
	recent, earlier map[string]endedTask
}

func (e *endedTasks) add(t endedTask) {
	const generation = 1 << 15
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.recent == nil || len(e.recent) >= generation {
		e.earlier, e.recent = e.recent, map[string]endedTask{}
	}
	e.recent[t.ID] = t
}

// expect remembers a task that is still in the store. In a crash loop it may be gone before the client inspects it.
func (e *endedTasks) expect(s *store.Snapshot, t *object.Task) {
	e.add(endedTask{Task: logline.Task{ID: t.ID, Service: t.ServiceID, Slot: t.Slot, Started: t.CreatedAt}, node: t.NodeID, tty: swarmstate.HasTTY(s, t)})
}

func (e *endedTasks) find(id string) (t endedTask, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t, ok = e.recent[id]; !ok {
		t, ok = e.earlier[id]
	}
	return t, ok
}

// keptOf asks all nodes for the ended tasks of a service that ran in the query's time, and returns
// them in the order of their starts. missed has a warning for each node that may have more.
func (a *LogAPI) keptOf(ctx context.Context, s *store.Snapshot, o *object.Service, q logline.Query) (all []endedTask, missed []httpapi.LogEntry) {
	ctx, cancel := context.WithTimeout(ctx, remote.ConnectTimeout)
	defer cancel()
	self := a.Swarm.Info(ctx).NodeID
	c := o.Spec.TaskTemplate.ContainerSpec
	var mu sync.Mutex
	var asking sync.WaitGroup
	for n := range s.Nodes.All() {
		asking.Go(func() {
			tasks, err := a.keptOn(ctx, n, n.ID == self, o.ID)
			if err == nil && o.Spec.Name != "" { // removed services of the same name come before it
				var named []logline.Task
				named, err = a.keptOn(ctx, n, n.ID == self, o.Spec.Name)
				tasks = append(tasks, slices.DeleteFunc(named, func(t logline.Task) bool { return t.Service == o.ID })...)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				// The warning is a log line, and Docker's client inspects its task, so make one up.
				placeholder := endedTask{Task: logline.Task{ID: "on-" + n.ID, Service: o.ID}, node: n.ID}
				a.ended.add(placeholder)
				err = fmt.Errorf("the logs might be incomplete, because node %s may have logs of stopped tasks that could not be read: %w", n.Description.Hostname, err)
				missed = append(missed, httpapi.LogEntry{Line: logline.Warning(q.Since, err), Details: detailsOf(placeholder.object())})
			}
			for _, t := range tasks {
				stored, inStore := s.Tasks.Get(t.ID)
				inStore = inStore && stored.ServiceID == o.ID // then it is read with the others
				inTime := !t.Ended.Before(q.Since) && (q.Until.IsZero() || !t.Started.After(q.Until))
				t.Service = o.ID
				if inTime && !inStore {
					all = append(all, endedTask{Task: t, node: n.ID, tty: c != nil && c.TTY})
				}
			}
		})
	}
	asking.Wait()
	slices.SortFunc(all, func(x, y endedTask) int { return x.Started.Compare(y.Started) })
	return all, missed
}

// serviceForLog finds a service in the store. For a query that reads kept logs, it also finds a removed one of which a
// node has some. That has only its ID, which is ref.
func (a *LogAPI) serviceForLog(ctx context.Context, s *store.Snapshot, ref string, q logline.Query) (*object.Service, error) {
	o, err := swarmstate.FindService(s, ref)
	if !errdefs.IsNotFound(err) || q.Since.IsZero() || strings.Contains(ref, "/") { // ref becomes part of a path
		return o, err
	}
	removed := &object.Service{Service: swarm.Service{ID: ref}}
	if kept, _ := a.keptOf(ctx, s, removed, logline.Query{}); len(kept) == 0 {
		return nil, err
	}
	return removed, nil
}

// keptOn returns the ended tasks of a service whose logs one node has.
func (a *LogAPI) keptOn(ctx context.Context, n *object.Node, isSelf bool, service string) ([]logline.Task, error) {
	switch {
	case isSelf:
		return a.keptHere(service), nil
	case n.Status.State != swarm.NodeStateReady:
		return nil, errors.New("it is down")
	case !a.Nodes.CanConnect():
		return nil, nil
	}
	return remote.Get[[]logline.Task](ctx, a.Nodes, n.ID, "/skep/kept-logs/"+service, maxKeptReply)
}

// keptLogs returns the lines of a service's ended tasks, ordered by time. Only a query with --since reads them. A
// crash loop leaves thousands of logs, so each is opened only when the merge reaches the start of its task.
func (a *LogAPI) keptLogs(ctx context.Context, s *store.Snapshot, o *object.Service, q logline.Query) iter.Seq[httpapi.LogEntry] {
	return func(yield func(httpapi.LogEntry) bool) {
		if q.Since.IsZero() || q.Tail == 0 {
			return
		}
		q.Follow = false
		waiting, missed := a.keptOf(ctx, s, o, q)
		for _, warning := range missed {
			if !yield(warning) {
				return
			}
		}
		var open logSources
		defer func() { open.stop() }()
		// A log is due if its task started no later than the next line to be sent, and there is room to open it.
		isDue := func(started time.Time) bool {
			return len(open) == 0 || len(open) < maxKeptOpen && !started.After(open[open.first()].head.Time)
		}
		for ctx.Err() == nil {
			for len(waiting) > 0 && isDue(waiting[0].Started) {
				a.ended.add(waiting[0])
				src := newLogSource(a.errorsAsLines(ctx, waiting[0].object(), q))
				if src.advance(); !src.ended {
					open = append(open, src)
				}
				waiting = waiting[1:]
			}
			if len(open) == 0 || !open.yieldFirst(yield) {
				return
			}
		}
	}
}

// taskForLog finds a task in the store, or among the ended ones.
func (a *LogAPI) taskForLog(s *store.Snapshot, ref string) (t *object.Task, tty bool, err error) {
	if t, err = swarmstate.FindTask(s, ref); err == nil {
		return t, swarmstate.HasTTY(s, t), nil
	}
	if ended, ok := a.ended.find(ref); ok {
		return ended.object(), ended.tty, nil
	}
	return nil, false, err
}
