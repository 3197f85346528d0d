package skepapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmcheck"
	"skep/admin/engine/swarmstate"
	"skep/admin/problems"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/rollout"
	"skep/store/volumes"
)

// listProblems replies with the problems of the node and its swarm that nobody has acknowledged.
func (a *MonitorAPI) listProblems(w http.ResponseWriter, r *http.Request) error {
	return httpapi.WriteJSON(w, http.StatusOK, problems.Find(a.Facts(r.Context(), a.State.Info(r.Context()))))
}

// Facts returns all facts, from this node's own copy of the state. It waits for the
// leader only to get the other nodes' reports.
func (a *MonitorAPI) Facts(ctx context.Context, info swarm.Info) problems.Facts {
	f := a.facts(ctx, info, false)
	a.addServices(&f)
	if a.hasReports(f) {
		f.Reports = a.Reports(ctx)
	}
	return f
}

// SwarmFacts returns the facts that are in this node's copy of the state. It waits for nothing.
func (a *MonitorAPI) SwarmFacts(info swarm.Info) problems.Facts {
	f := problems.Facts{Now: time.Now(), Info: info, Memory: a.Memory}
	a.addState(&f, false)
	a.addServices(&f)
	return f
}

// facts returns all facts except services and tasks: "docker info" is frequent, and there may be many of them. If brief
// is set, it leaves out what that command does not show, and does not wait for the networks of a node that starts.
func (a *MonitorAPI) facts(ctx context.Context, info swarm.Info, brief bool) problems.Facts {
	f := problems.Facts{Now: time.Now(), Info: info, Stale: swarmstate.Stale(ctx), Memory: a.Memory}
	if !brief || a.NetworksPrepared == nil || a.NetworksPrepared() {
		f.Network = new(a.Networks.Health(ctx))
	}
	if a.Examine != nil {
		a.Examine(&f)
	}
	a.addState(&f, brief)
	return f
}

// addState adds the facts from the swarm's state, except services and tasks, and the checks of that state.
func (a *MonitorAPI) addState(f *problems.Facts, brief bool) {
	s, err := a.Swarm.Replica()
	if err != nil || !f.Info.ControlAvailable {
		return
	}
	f.StateSince = map[string]time.Time{}
	for n := range s.Nodes.All() {
		if n.Status.State != swarm.NodeStateReady && n.StateSince != 0 {
			f.StateSince[n.ID] = time.Unix(0, n.StateSince)
		}
	}
	if c := s.Cluster(); c != nil {
		f.Acknowledged = c.Acknowledged
	}
	f.Nodes = swarmstate.ListOf(s.Nodes.All(), func(*object.Node) bool { return true }, func(n *object.Node) swarm.Node {
		shown := n.Shown()
		if !swarmstate.Replicated(n) {
			shown.ManagerStatus = nil
		}
		return shown
	})
	f.Checks = append(f.Checks, func(f problems.Facts) []problems.Problem { return swarmcheck.Brief(f, s, a.Swarm.AuthorityProblem()) })
	if brief {
		return
	}
	f.Volumes = a.Volumes(s, f.Now)
	for _, check := range slices.Concat([]swarmcheck.Check{swarmcheck.Others, checkTargets}, a.Checks) {
		f.Checks = append(f.Checks, func(f problems.Facts) []problems.Problem { return check(f, s) })
	}
}

func (a *MonitorAPI) addServices(f *problems.Facts) {
	if s, err := a.Swarm.Replica(); err == nil && f.Info.ControlAvailable {
		addServices(f, s, func(id string) *serviceFacts { return factsOf(s, id) })
	}
}

// addServices adds the services of s. of returns [factsOf], perhaps from a cache.
func addServices(f *problems.Facts, s *store.Snapshot, of func(id string) *serviceFacts) {
	cutOff := cutOffTasks(s)
	f.Progress = map[string]problems.Progress{}
	for o := range s.Services.All() {
		if known := of(o.ID); known != nil {
			f.Services, f.Tasks = append(f.Services, known.service), append(f.Tasks, known.tasks...)
			f.Progress[o.ID] = problems.Progress{Updated: known.updated, Schedule: o.Cron, Wait: waitOf(s, o), CutOff: cutOff[o.ID]}
		}
	}
}

// cutOffTasks returns the tasks that are kept on nodes that are down, by service ID.
func cutOffTasks(s *store.Snapshot) map[string][]problems.CutOff {
	all := map[string][]problems.CutOff{}
	for _, t := range s.CutOff() {
		n, _ := s.Nodes.Get(t.NodeID) // the task was found by its node
		kept := problems.CutOff{Node: problems.NodeName(n.Node)}
		for _, u := range volumes.UsesOf(s, t) {
			if u.Volume != nil {
				kept.Volume = u.Volume.Name
			}
		}
		all[t.ServiceID] = append(all[t.ServiceID], kept)
	}
	return all
}

// hasReports reports whether the leader can be asked for the problems of other nodes.
func (a *MonitorAPI) hasReports(f problems.Facts) bool {
	return a.Reports != nil && !f.Stale && len(f.Nodes) > 1
}

// serviceFacts are a service with its status, and the tasks that may show why it does not run.
type serviceFacts struct {
	service swarm.Service
	tasks   []swarm.Task
	updated bool
}

// factsOf returns nil for a removed service, and for a run, whose user sees how it goes.
func factsOf(s *store.Snapshot, id string) *serviceFacts {
	o, ok := s.Services.Get(id)
	if !ok || o.PendingDelete || labelspec.IsRun(o.Spec.Annotations) {
		return nil
	}
	f, status := &serviceFacts{service: o.Service}, swarmstate.ServiceStatus(s, o)
	f.service.ServiceStatus = status
	f.updated = rollout.Paused(o.UpdateStatus) && allUpToDate(s, o)
	// In an update, old tasks may make the number up while new ones fail.
	settled := o.UpdateStatus == nil || o.UpdateStatus.CompletedAt != nil
	// Only such a service has tasks that run although they are unhealthy.
	settled = settled && !labelspec.ReportsHealth(o.Spec.Labels)
	if o.JobStatus == nil && settled && status.RunningTasks >= status.DesiredTasks && s.CountTasks(id).Died == 0 {
		return f
	}
	troubled := map[store.SlotKey]bool{}
	for t := range s.Tasks.By(store.ByService, id) {
		servesBadly := t.Reason == object.ReasonFailsRequests || t.Reason.InDoubt() || t.Reason == object.ReasonUnhealthy
		if t.Status.State != swarm.TaskStateRunning || servesBadly {
			troubled[store.SlotOf(t)] = true
		}
	}
	f.tasks = swarmstate.ListOf(s.Tasks.By(store.ByService, id),
		func(t *object.Task) bool { return troubled[store.SlotOf(t)] && !t.IsPreDeploy() },
		func(t *object.Task) swarm.Task { return swarmstate.TaskWithSpec(s, t) })
	if o.JobStatus != nil && !slices.ContainsFunc(f.tasks, func(t swarm.Task) bool { return t.Status.Err != "" }) {
		f.tasks = nil
	}
	return f
}

// allUpToDate reports whether the update of a service has no task left to replace.
func allUpToDate(s *store.Snapshot, o *object.Service) bool {
	known := map[string]bool{}
	placement := object.NewPlacement(o.Spec.TaskTemplate.Placement)
	for t := range s.Tasks.By(store.ByService, o.ID) {
		if object.Ended(t.DesiredState) {
			continue
		}
		// UpToDate ignores the placement, but an update also replaces the tasks on nodes that the new one excludes.
		n, hasNode := s.Nodes.Get(t.NodeID)
		misplaced := t.SpecVersion != o.SpecVersion && (!hasNode || !placement.Allows(n))
		if misplaced || !swarmstate.UpToDate(s, t, known) {
			return false
		}
	}
	return true
}

// Warnings returns the problems for docker info. It does not look at services and tasks.
func (a *MonitorAPI) Warnings(ctx context.Context, info swarm.Info) []string {
	return problems.Warnings(a.facts(ctx, info, true))
}
