package judge

import (
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// doubtTime is how long after its monitor period a task may have too many errors to pass, and too few to fail.
const doubtTime = 30 * time.Second

// trial is the update of one service.
type trial struct {
	service *object.Service
	now     time.Time
	// monitored are the new tasks that have not failed, and are in their monitor period or in doubt.
	monitored []*object.Task
	// old has the addresses of the tasks that ran when the update began, and known those of all tasks.
	old, known []netip.Addr
}

// trials returns the updates that have tasks to judge.
func trials(s *store.Snapshot, now time.Time) (all []trial) {
	for svc := range s.Services.All() {
		if !replace.Judged(svc) || svc.UpdateStatus.StartedAt == nil {
			continue
		}
		tr, began := trial{service: svc, now: now}, *svc.UpdateStatus.StartedAt
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			if t.RunningSince == 0 {
				continue
			}
			tr.known = append(tr.known, address(t))
			running := t.Status.State == swarm.TaskStateRunning
			undecided := tr.overtime(t) < 0 || t.Reason.InDoubt()
			switch isNew := !t.CreatedAt.Before(began) && t.SpecVersion == svc.SpecVersion; {
			case isNew && running && undecided && t.Reason != object.ReasonFailsRequests:
				tr.monitored = append(tr.monitored, t)
			case !isNew && (running || t.AppliedAt >= began.UnixNano()):
				tr.old = append(tr.old, address(t))
			}
		}
		if len(tr.monitored) > 0 {
			all = append(all, tr)
		}
	}
	return all
}

// overtime returns how long ago a task's monitor period has ended. It is negative before that.
func (tr *trial) overtime(t *object.Task) time.Duration {
	return tr.now.Sub(time.Unix(0, t.RunningSince)).Abs() - replace.UpdateConfig(tr.service).Monitor
}

// address returns a routed task's address in the routing mesh, whose network is its last.
func address(t *object.Task) netip.Addr {
	if n := len(t.Networks); n > 0 && len(t.Networks[n-1].Addresses) > 0 {
		return t.Networks[n-1].Addresses[0].Addr()
	}
	return netip.Addr{}
}

// verdicts returns the tasks whose status changes.
func (tr *trial) verdicts(proxies []api.HTTPTraffic) (changed []object.Object) {
	var all answers
	var recent api.HTTPCounts
	old := slices.Clone(tr.old)
	for _, p := range proxies {
		tasks := p.Tasks[tr.service.Spec.Name]
		all = append(all, tasks)
		recent.Add(p.Recent[tr.service.Spec.Name])
		for a := range tasks {
			// The swarm may keep no history of tasks.
			if len(tr.old) == 0 && !slices.Contains(tr.known, a) {
				old = append(old, a)
			}
		}
	}
	unvisited := recent.Sum() < fewestErrors
	for _, t := range tr.monitored {
		others := slices.DeleteFunc(slices.Clone(old), func(a netip.Addr) bool { return a == address(t) })
		next := object.Copy(t)
		tr.judge(next, all.compare(address(t), others), unvisited)
		if next.Reason != t.Reason || next.Serving != t.Serving {
			changed = append(changed, next)
		}
	}
	return changed
}

// judge writes a finding into a task.
func (tr *trial) judge(t *object.Task, f finding, unvisited bool) {
	switch {
	case f.fails() && t.Reason.InDoubt():
		// Not at the first look: a fault that all tasks share reaches one of them first.
		t.Explain(object.ReasonFailsRequests, f.String())
		return
	case f.silent:
		// It may be slow to start, or hang. Only the visitors who give up count against it.
		t.Explain(object.ReasonSilent, "")
		return
	case f.worse && tr.overtime(t) < doubtTime:
		t.Explain(object.ReasonDoubtful, "")
		return
	case (f.own.requests >= enoughRequests || unvisited) && !t.Serving.LacksPorts():
		t.SetServing(object.ServesRequests)
	}
	if t.Reason.InDoubt() {
		t.Explain(object.ReasonNone, "")
	}
}
