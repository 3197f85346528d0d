package swarmapi

import (
	"context"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

func (a *API) taskRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /tasks", a.listDockerTasks),
		a.Router.Read("GET /skep/tasks", a.listTasksWithReasons),
		a.Router.Read("GET /tasks/{id}", a.inspectTask),
		a.Router.Read("GET /tasks/{id}/logs", a.Logs.taskLogs),
	}
}

// showTask returns a task as the API shows it. Without a leader, and for a task that is kept on a node that is down, it
// adds that the task's state may be old.
func showTask(ctx context.Context, s *store.Snapshot, t *object.Task) api.Task {
	shown := swarmstate.TaskWithReason(s, t)
	switch {
	case t.Status.Err != "":
	case swarmstate.Stale(ctx):
		shown.Status.Err, shown.Reason = object.MayBeOld+swarmstate.NoLeader, t.Reason
	case isCutOff(s, t):
		shown.Status.Err = object.MayBeOld + "its node is down"
	}
	return shown
}

// showDockerTask returns a task for Docker's routes. One that is kept on a node that is down is pending there, as its
// replacement would be: nobody reaches it, and scripts count the running tasks.
func showDockerTask(ctx context.Context, s *store.Snapshot, t *object.Task) swarm.Task {
	shown := showTask(ctx, s, t).Task
	if n, ok := s.Nodes.Get(t.NodeID); ok && isCutOff(s, t) {
		shown.Status.State = swarm.TaskStatePending
		if n.StateSince != 0 {
			shown.Status.Timestamp = time.Unix(0, n.StateSince).UTC()
		}
	}
	return shown
}

// isCutOff reports whether a task is among [store.Snapshot.CutOff].
func isCutOff(s *store.Snapshot, t *object.Task) bool {
	return t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning && swarmstate.IsDown(s, t.NodeID)
}

func (a *API) listDockerTasks(w http.ResponseWriter, r *http.Request) error {
	return listTasks(a, w, r, showDockerTask)
}

// listTasksWithReasons shows the states that the nodes last reported, because clients judge a release by them.
func (a *API) listTasksWithReasons(w http.ResponseWriter, r *http.Request) error {
	return listTasks(a, w, r, showTask)
}

func listTasks[T any](a *API, w http.ResponseWriter, r *http.Request, show func(context.Context, *store.Snapshot, *object.Task) T) error {
	f, err := httpapi.FilterBy(r, "_up-to-date", "desired-state", "id", "label", "name", "node", "runtime", "service")
	if err != nil {
		return err
	}
	for _, v := range f.Values("desired-state") {
		if object.Rank(swarm.TaskState(v)) < 0 {
			return httpapi.Invalid("Invalid desired-state filter: '%s'", v)
		}
	}
	current, err := f.Bool("_up-to-date", false)
	if err != nil {
		return err
	}
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	if err := resolveTaskFilters(s, f); err != nil {
		return err
	}
	same := map[string]bool{} // results of upToDate by revision
	return httpapi.WriteJSON(w, http.StatusOK, swarmstate.ListOf(candidates(s, f), func(t *object.Task) bool {
		return !isLeftOver(s, t) && f.Exact("node", t.NodeID) && f.Prefix("id", t.ID) &&
			f.Exact("desired-state", string(t.ShownDesiredState())) && f.Exact("runtime", string(swarm.RuntimeContainer)) &&
			(!f.Has("name") || f.Prefix("name", swarmstate.TaskName(s, t))) && taskLabels(s, f, t) &&
			(!current || swarmstate.UpToDate(s, t, same))
	}, func(t *object.Task) T { return show(r.Context(), s, t) }))
}

// isLeftOver reports whether a task has ended and its service is removed, so that it is about to be deleted. No list
// has it: docker stack rm --detach=false miscounts such tasks, and then ends too early or never.
func isLeftOver(s *store.Snapshot, t *object.Task) bool {
	_, hasService := s.Services.Get(t.ServiceID)
	return !hasService && object.Ended(t.Status.State)
}

// candidates returns the tasks of the services or nodes in the filter, else those with its ID,
// else those of the services with its labels, else all tasks.
func candidates(s *store.Snapshot, f httpapi.Filters) iter.Seq[*object.Task] {
	index, ids := store.ByService, f.Values("service")
	switch {
	case f.Has("service"):
	case f.Has("node"):
		index, ids = store.ByNode, f.Values("node")
	case len(f.Values("id")) == 1:
		return s.Tasks.WithPrefix(f.Values("id")[0])
	case f.Has("label"):
		ids = slices.DeleteFunc(slices.Collect(s.Tasks.Groups(index)), func(id string) bool { return !hadLabels(s, f, id) })
	default:
		return s.Tasks.All()
	}
	return func(yield func(*object.Task) bool) {
		for _, id := range ids {
			for t := range s.Tasks.By(index, id) {
				if !yield(t) {
					return
				}
			}
		}
	}
}

// resolveTaskFilters replaces the services and nodes in the filter by their IDs.
func resolveTaskFilters(s *store.Snapshot, f httpapi.Filters) error {
	services, nodes := map[string]bool{}, map[string]bool{}
	for _, ref := range f.Values("service") {
		o, err := swarmstate.FindService(s, ref)
		if err != nil {
			return err
		}
		services[o.ID] = true
	}
	for _, ref := range f.Values("node") {
		n, err := s.Nodes.Find(ref)
		if err != nil {
			return err
		}
		nodes[n.ID] = true
	}
	if len(services) > 0 {
		f["service"] = services
	}
	if len(nodes) > 0 {
		f["node"] = nodes
	}
	return nil
}

// hadLabels reports whether the labels of a service or of one of its revisions match.
func hadLabels(s *store.Snapshot, f httpapi.Filters, service string) bool {
	for rev := range s.Revisions.By(store.ByService, service) {
		if f.Labels("label", rev.Service.Labels) {
			return true
		}
	}
	o, ok := s.Services.Get(service)
	return ok && f.Labels("label", o.Spec.Labels)
}

// taskLabels matches the labels of the task's service.
func taskLabels(s *store.Snapshot, f httpapi.Filters, t *object.Task) bool {
	if !f.Has("label") {
		return true
	}
	if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil && f.Labels("label", rev.Service.Labels) {
		return true
	}
	o, ok := s.Services.Get(t.ServiceID)
	return ok && f.Labels("label", o.Spec.Labels)
}

func (a *API) inspectTask(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	t, err := swarmstate.FindTask(s, r.PathValue("id"))
	if ended, ok := a.Logs.ended.find(r.PathValue("id")); err != nil && ok {
		return httpapi.WriteJSON(w, http.StatusOK, ended.shown())
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, showDockerTask(r.Context(), s, t))
}
