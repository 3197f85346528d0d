package problems

import (
	"cmp"
	"fmt"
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

// Failing is a container or service on this node that keeps crashing, or has lost processes to its memory limit.
type Failing struct {
	Name string
	// IsService is set for the tasks of a service. Spec is their fingerprint, and is empty if that is unknown.
	IsService bool
	Spec      string
	// Elsewhere is set if the service has no such task on this node now.
	Elsewhere bool
	// Killed is set for OOM kills under a limit of Limit bytes. Otherwise Cause is that of the last crash.
	Killed bool
	Limit  int64
	Cause  string
	// GaveUp is set if the restart policy has used up its attempts.
	GaveUp bool
	// Since and Last are the times of the first and the last failure. The problem ends at Until without another.
	Since, Last, Until time.Time
}

func (c Failing) problem() Problem {
	const layout = "Jan 2 15:04 UTC"
	last, name := c.Last.UTC().Format(layout), quoted(c.Name)
	detail := fmt.Sprintf("last crash on %s: %s", last, c.Cause)
	if c.Killed {
		detail = fmt.Sprintf("last OOM kill on %s, with a limit of %s", last, size(uint64(c.Limit)))
	}
	if c.GaveUp {
		detail += "; its restart policy has given up"
	} else {
		detail += "; unless it happens again, this warning clears on " + c.Until.UTC().Format(layout)
	}
	var p Problem
	switch {
	case c.IsService && c.Killed:
		p = New(ServiceOOMKilled, c.Name).WithHint(fmt.Sprintf("skep stats --no-stream %[1]s  # to raise the limit: skep service update --limit-memory SIZE %[1]s", name))
	case c.IsService:
		p = New(ServiceCrashes, c.Name).WithHint("skep service logs --since 24h " + name)
	case c.Killed:
		p = New(ContainerOOMKilled, c.Name).WithHint(fmt.Sprintf("skep stats --no-stream %[1]s  # to raise the limit: skep update --memory SIZE --memory-swap SIZE %[1]s", name))
	default:
		p = New(ContainerCrashes, c.Name).WithHint("skep logs --tail 50 " + name)
	}
	return p.WithPart(c.Spec).WithSince(c.Since).WithDetails(detail)
}

// failing reports the failures on this node. Where the swarm's state is known, [serviceFailures] has those of services.
func failing(f Facts) (all []Problem) {
	for _, c := range f.Machine.Failing {
		crashesToo := c.Killed && slices.ContainsFunc(f.Machine.Failing, func(o Failing) bool {
			return !o.Killed && o.Name == c.Name && o.IsService == c.IsService && o.Spec == c.Spec
		})
		if !crashesToo && (!c.IsService || len(f.Nodes) == 0) {
			all = append(all, c.problem())
		}
	}
	return all
}

// withoutFailuresElsewhere returns the facts for a worker's own status. It cannot tell whether a service that has left
// it still exists.
func withoutFailuresElsewhere(f Facts) Facts {
	if len(f.Nodes) == 0 {
		f.Machine.Failing = slices.DeleteFunc(slices.Clone(f.Machine.Failing), func(c Failing) bool { return c.Elsewhere })
	}
	return f
}

func isServiceFailure(p Problem) bool { return p.Kind == ServiceCrashes || p.Kind == ServiceOOMKilled }

// reportedFailures returns what the nodes report of the failures of services, by service name and in the order of
// the nodes' names.
func reportedFailures(f Facts) map[string][]Problem {
	byNode := map[string][]Problem{}
	for _, r := range f.Reports.Nodes {
		if i := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == r.NodeID }); i >= 0 && !r.Outdated {
			byNode[name(f.Nodes[i])] = r.Problems
		}
	}
	if own := failing(Facts{Machine: f.Machine}); len(own) > 0 {
		byNode[f.Machine.Name] = own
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
			if len(p.Details) < maxReasons && len(r.Details) > 0 {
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
