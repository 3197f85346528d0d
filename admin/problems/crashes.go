package problems

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object/fingerprint"
	"skep/store/rollout"
)

// Each node counts the crashes and OOM kills of its containers, and reports them as its own problems. Those of a
// service have the fingerprint of their spec as their part. A manager shows them as one problem of the service, which
// therefore keeps its identity when tasks move, and ends with a new spec.

func isServiceFailure(p Problem) bool { return p.Kind == ServiceCrashes || p.Kind == ServiceOOMKilled }

// reportedFailures returns what the nodes report of the failures of services, by service name and in the order of
// the nodes' names.
func reportedFailures(f Facts) map[string][]Problem {
	byNode := map[string][]Problem{}
	for _, r := range f.Reports.Nodes {
		if i := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == r.NodeID }); i >= 0 && !r.Outdated {
			byNode[NodeName(f.Nodes[i])] = r.Problems
		}
	}
	if slices.ContainsFunc(f.Own, isServiceFailure) {
		byNode[f.Self.Name] = f.Own
	}
	byService := map[string][]Problem{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for _, p := range byNode[node] {
			if isServiceFailure(p) {
				byService[p.Subject.Name] = append(byService[p.Subject.Name], p.OnNode(node))
			}
		}
	}
	return byService
}

// serviceFailures merges the nodes' reports of a service into at most one problem. Crashes outrank OOM kills.
func serviceFailures(s swarm.Service, tasks []swarm.Task, reports []Problem, now time.Time) []Problem {
	isStopped := s.ServiceStatus != nil && s.ServiceStatus.DesiredTasks == 0 && s.Spec.Mode.Global == nil
	if len(reports) == 0 || isStopped || showsFastLoop(s, tasks, now) { // [shortfall] reports that loop, and ends it
		return nil
	}
	spec := fingerprint.Of(s.ID, s.Spec.TaskTemplate)
	byKind := map[Kind][]Problem{}
	for _, r := range reports {
		// While an update is paused, tasks of the earlier spec keep running.
		if cmp.Or(r.Subject.Part, spec) == spec || rollout.Paused(s.UpdateStatus) {
			byKind[r.Kind] = append(byKind[r.Kind], r)
		}
	}
	for _, kind := range []Kind{ServiceCrashes, ServiceOOMKilled} {
		if len(byKind[kind]) == 0 {
			continue
		}
		p := New(kind, s.Spec.Name).WithHint(byKind[kind][0].Hint)
		for _, r := range byKind[kind] {
			p = p.WithSince(earliest(p.Since, r.Since))
			if len(p.Details) < MaxReasons && len(r.Details) > 0 {
				p = p.WithDetails("node " + r.Node + ": " + r.Details[0])
			}
		}
		return []Problem{p}
	}
	return nil
}

// showsFastLoop reports whether the task history has a crash loop that [crashLoop] finds, or did until it ended.
func showsFastLoop(s swarm.Service, tasks []swarm.Task, now time.Time) bool {
	for _, at := range endsBySlot(s, tasks) {
		var longest time.Duration
		for i := 1; i < len(at); i++ {
			longest = max(longest, at[i-1].Sub(at[i]))
		}
		// A loop from hours ago must not hide what happens now.
		if len(at) > 1 && longest <= maxCrashGap && now.Sub(at[0]) < 4*longest+time.Minute {
			return true
		}
	}
	return crashLoop(s, tasks, now) > 0
}

// withFailures adds the result of [serviceFailures] to the other problems of a service. The seconds for which a task
// is missing after each crash are part of the same problem.
func withFailures(others, failures []Problem, now time.Time) []Problem {
	if len(failures) > 0 && failures[0].Kind == ServiceCrashes {
		others = slices.DeleteFunc(others, func(p Problem) bool { return p.Kind == ServiceLacksTasks && now.Sub(p.Since).Abs() < startGrace })
	}
	return append(others, failures...)
}
