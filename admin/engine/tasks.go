package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/filters"
	"skep/store"
	"skep/store/object"
)

func (a *API) taskRoutes() []admin.Route {
	return []admin.Route{
		a.read("GET /tasks", a.listTasks),
		a.read("GET /tasks/{id}", a.inspectTask),
		a.read("GET /tasks/{id}/logs", a.taskLogs),
	}
}

// showTask returns a task as the API shows it. Without a leader it adds that the
// task's state may be old.
func showTask(ctx context.Context, s *store.Snapshot, t *object.Task) swarm.Task {
	shown := taskWithSpec(s, t)
	if stale(ctx) && shown.Status.Err == "" {
		shown.Status.Err = "may be old: " + noLeader
	}
	return shown
}

// taskWithSpec returns a task with the spec that it runs.
func taskWithSpec(s *store.Snapshot, t *object.Task) swarm.Task {
	shown := swarm.Task{
		ID:           t.ID,
		Meta:         t.Meta,
		Annotations:  swarm.Annotations{Labels: map[string]string{}},
		ServiceID:    t.ServiceID,
		Slot:         t.ShownSlot(),
		NodeID:       t.NodeID,
		Status:       t.Status,
		DesiredState: t.ShownDesiredState(),
		JobIteration: t.JobIteration,

		NetworksAttachments: showAttachments(s, t),
	}
	if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil {
		shown.Spec = rev.Spec
		if object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned) {
			shown.GenericResources = object.GenericResources(&rev.Spec)
		}
	}
	return shown
}

// taskName returns the name of a task's container.
func taskName(s *store.Snapshot, t *object.Task) string {
	service := t.ServiceID
	if o, ok := s.Services.Get(t.ServiceID); ok {
		service = o.Spec.Name
	} else if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil {
		service = rev.Service.Name
	}
	return service + "." + t.SlotName() + "." + t.ID
}

func (a *API) listTasks(w http.ResponseWriter, r *http.Request) error {
	f, err := filterBy(r, "_up-to-date", "desired-state", "id", "label", "name", "node", "runtime", "service")
	if err != nil {
		return err
	}
	for _, v := range f.Values("desired-state") {
		if object.Rank(swarm.TaskState(v)) < 0 {
			return invalid("Invalid desired-state filter: '%s'", v)
		}
	}
	current, err := f.Bool("_up-to-date", false)
	if err != nil {
		return err
	}
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	if err := resolveTaskFilters(s, f); err != nil {
		return err
	}
	same := map[string]bool{} // results of upToDate by revision
	return writeJSON(w, http.StatusOK, listOf(candidates(s, f), func(t *object.Task) bool {
		return f.Exact("node", t.NodeID) && f.Prefix("id", t.ID) &&
			f.Exact("desired-state", string(t.ShownDesiredState())) && f.Exact("runtime", string(swarm.RuntimeContainer)) &&
			(!f.Has("name") || f.Prefix("name", taskName(s, t))) && taskLabels(s, f, t) &&
			(!current || upToDate(s, t, same))
	}, func(t *object.Task) swarm.Task { return showTask(r.Context(), s, t) }))
}

// candidates returns the tasks of the services or nodes in the filter, else those with its ID,
// else those of the services with its labels, else all tasks.
func candidates(s *store.Snapshot, f filters.Filters) iter.Seq[*object.Task] {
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
func resolveTaskFilters(s *store.Snapshot, f filters.Filters) error {
	services, nodes := map[string]bool{}, map[string]bool{}
	for _, ref := range f.Values("service") {
		o, err := findService(s, ref)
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
func hadLabels(s *store.Snapshot, f filters.Filters, service string) bool {
	for rev := range s.Revisions.By(store.ByService, service) {
		if f.Labels("label", rev.Service.Labels) {
			return true
		}
	}
	o, ok := s.Services.Get(service)
	return ok && f.Labels("label", o.Spec.Labels)
}

// taskLabels matches the labels of the task's service.
func taskLabels(s *store.Snapshot, f filters.Filters, t *object.Task) bool {
	if !f.Has("label") {
		return true
	}
	if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil && f.Labels("label", rev.Service.Labels) {
		return true
	}
	o, ok := s.Services.Get(t.ServiceID)
	return ok && f.Labels("label", o.Spec.Labels)
}

// upToDate reports whether a task runs what its service's spec requests now. A
// change that replaces no task leaves all tasks up to date. known caches the
// results by revision.
func upToDate(s *store.Snapshot, t *object.Task, known map[string]bool) bool {
	o, ok := s.Services.Get(t.ServiceID)
	if !ok || t.Superseded(o) {
		return false
	}
	if t.SpecVersion == o.SpecVersion {
		return true
	}
	key := object.RevisionKey(t.ServiceID, t.SpecVersion)
	same, ok := known[key]
	if !ok {
		rev := s.Revision(t.ServiceID, t.SpecVersion)
		same = rev != nil && sameWork(rev.Spec, rev.Endpoint, o.Spec)
		known[key] = same
	}
	return same
}

// sameWork reports whether a task's spec and a service's spec run the same.
// Placement does not count: the enforcer moves tasks that may no longer stay on
// their node.
func sameWork(task swarm.TaskSpec, endpoint *swarm.EndpointSpec, spec swarm.ServiceSpec) bool {
	// Compare as JSON, in which empty and missing fields are equal.
	normal := func(task swarm.TaskSpec, endpoint *swarm.EndpointSpec) []byte {
		full := object.WithDefaults(swarm.ServiceSpec{TaskTemplate: task, EndpointSpec: endpoint})
		full.TaskTemplate.Placement = nil
		text, err := json.Marshal(full)
		if err != nil {
			panic(fmt.Sprintf("encode spec: %v", err)) // it came as JSON
		}
		return text
	}
	return bytes.Equal(normal(task, endpoint), normal(spec.TaskTemplate, spec.EndpointSpec))
}

func (a *API) inspectTask(w http.ResponseWriter, r *http.Request) error {
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	t, err := findTask(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, showTask(r.Context(), s, t))
}
