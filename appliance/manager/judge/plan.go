package judge

import (
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/httpview"
	"skep/appliance/manager/updater"
	"skep/store"
	"skep/store/object"
)

// trial is the update of one service.
type trial struct {
	service *object.Service
	// monitored are the new tasks in their monitor period that have not failed.
	monitored []*object.Task
	// old has the addresses of the tasks that ran when the update began, and known those of all tasks.
	old, known []netip.Addr
}

// trials returns the updates that have tasks to judge.
func trials(s *store.Snapshot, now time.Time) (all []trial) {
	for svc := range s.Services.All() {
		if !updater.Judged(svc) || svc.UpdateStatus.StartedAt == nil {
			continue
		}
		tr, began, monitor := trial{service: svc}, *svc.UpdateStatus.StartedAt, updater.Config(svc).Monitor
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			if t.RunningSince == 0 {
				continue
			}
			tr.known = append(tr.known, address(t))
			running := t.Status.State == swarm.TaskStateRunning
			inPeriod := now.Sub(time.Unix(0, t.RunningSince)).Abs() < monitor
			switch isNew := !t.CreatedAt.Before(began) && t.SpecVersion == svc.SpecVersion; {
			case isNew && running && inPeriod && t.Status.Message != object.MessageFailsRequests:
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

// address returns a routed task's address in the routing mesh, whose network is its last.
func address(t *object.Task) netip.Addr {
	if n := len(t.Networks); n > 0 && len(t.Networks[n-1].Addresses) > 0 {
		return t.Networks[n-1].Addresses[0].Addr()
	}
	return netip.Addr{}
}

// verdicts returns the tasks whose status changes. A task fails at the second look that finds it
// worse, because a fault that all tasks share reaches one of them first. doubted has the tasks that
// the look before found worse, and doubts gets those of this one.
func (tr *trial) verdicts(proxies []httpview.Traffic, doubted, doubts map[string]bool) (changed []object.Object) {
	var all answers
	var recent httpview.Counts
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
		why, passes := all.compare(address(t), slices.DeleteFunc(slices.Clone(old), func(a netip.Addr) bool { return a == address(t) }))
		doubts[t.ID] = why != ""
		// Another message says which ports it serves, and its successor will need that.
		unmarked := !slices.Contains([]string{updater.MessagePassed, object.MessageServesSome, object.MessageServesNone}, t.Status.Message)
		switch {
		case why != "" && doubted[t.ID]:
			changed = append(changed, marked(t, object.MessageFailsRequests, why))
		case why == "" && (passes || unvisited) && unmarked:
			changed = append(changed, marked(t, updater.MessagePassed, ""))
		}
	}
	return changed
}

func marked(t *object.Task, message, why string) *object.Task {
	t = object.Copy(t)
	t.Status.Message = message
	t.Status.Err = why
	return t
}
