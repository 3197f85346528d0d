package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/rollout"
)

// MaxReasons limits the reasons that are shown for one service.
const MaxReasons = 3

// networks checks the swarm's networks on this node. For those on other nodes
// there is skep network check.
func networks(f Facts) (all []Problem) {
	h := f.Network
	if h == nil {
		return nil
	}
	if h.Fault != "" {
		all = append(all, New(NetworkFault, "", h.Fault))
	}
	for _, m := range h.Missing {
		all = append(all, New(NetworkMissing, m.Name, m.Reason))
	}
	for _, c := range h.Conflicts {
		port := fmt.Sprintf("%d/%s", c.Port, c.Protocol)
		all = append(all, New(PortConflict, c.Service, port, c.Reason).WithPart(port))
	}
	return all
}

func firewall(f Facts) []Problem {
	if f.Network == nil || f.Network.Firewall == "" {
		return nil
	}
	return []Problem{New(FirewallBlocks, "", strings.TrimSuffix(f.Network.Firewall, "."))}
}

func serviceName(f Facts, id string) string {
	for _, s := range f.Services {
		if s.ID == id {
			return s.Spec.Name
		}
	}
	return id
}

// Progress is what the swarm knows of a service beyond Docker's object.
type Progress struct {
	// Updated is set if its update is paused although no task of an earlier spec is left.
	Updated bool
	// Schedule is the state of a job that runs on a schedule.
	Schedule *object.CronStatus
	// Wait is what holds back a service with an order of start.
	Wait   *Wait
	CutOff []CutOff
}

// services checks nothing without a leader: the tasks' states are then unknown.
func services(f Facts) (all []Problem) {
	if f.Stale {
		return nil
	}
	tasks := map[string][]swarm.Task{}
	for _, t := range f.Tasks {
		tasks[t.ServiceID] = append(tasks[t.ServiceID], t)
	}
	failures := reportedFailures(f)
	for _, s := range f.Services {
		if w := f.Progress[s.ID].Wait; w != nil {
			all = append(all, waiting(s, *w, f.Now)...)
			s = withoutHeld(s, *w)
		}
		if c := f.Progress[s.ID].Schedule; c != nil {
			all = append(all, scheduledJob(s, *c, tasks[s.ID])...)
			continue
		}
		if s.JobStatus != nil {
			all = append(all, job(s, tasks[s.ID])...)
			continue
		}
		failed := serviceFailures(s, tasks[s.ID], failures[s.Spec.Name], f.Now)
		all = append(all, withFailures(service(f, s, tasks[s.ID]), failed, f.Now)...)
		all = append(all, unhealthy(s, tasks[s.ID])...)
	}
	return all
}

func service(f Facts, s swarm.Service, tasks []swarm.Task) []Problem {
	all := shortfall(f, s, tasks)
	if len(all) == 0 {
		all = heldUpdate(f, s, tasks)
	}
	failed := failedRequests(tasks)
	if !rollout.Paused(s.UpdateStatus) || len(all)+len(failed) == 0 && f.Progress[s.ID].Updated {
		return all
	}
	p := New(UpdatePaused, s.Spec.Name).WithReason(s.UpdateStatus.Message)
	if len(all) == 0 {
		p.Details = append(updateFailures(s, tasks, f.Now), failed...)
	}
	switch {
	case len(all) == 0 && len(p.Details) == 0:
		p.Details = []string{"all its tasks are running, but some still have the spec from before the update"}
		p.Hint = fmt.Sprintf("skep service update %s  # resumes the update", s.Spec.Name)
	case s.UpdateStatus.State == swarm.UpdateStatePaused:
		p.Hint = fmt.Sprintf("skep service rollback %s  # or update it again once the cause is fixed", s.Spec.Name)
	default: // it was rolled back already
		p.Hint = fmt.Sprintf("skep service update %s  # resumes it, once the cause is fixed", s.Spec.Name)
	}
	return append([]Problem{p}, all...)
}

// unhealthy finds a task that is not replaced although it fails its health check.
func unhealthy(s swarm.Service, tasks []swarm.Task) []Problem {
	for _, t := range tasks {
		if t.DesiredState == swarm.TaskStateRunning && object.ReasonOf(t.Status) == object.ReasonUnhealthy {
			return []Problem{New(ServiceUnhealthy, s.Spec.Name).WithDetails(t.Status.Err).
				WithHint(fmt.Sprintf("skep service logs %[1]s  # to restart it: skep service update --force %[1]s", s.Spec.Name))}
		}
	}
	return nil
}

// updateFailures returns why tasks of an update have died, unless later ones run in their slots.
// With start-first, the service lacks no task meanwhile, because the old ones run on.
func updateFailures(s swarm.Service, tasks []swarm.Task, now time.Time) []string {
	failed := slices.DeleteFunc(current(s, tasks, now), func(t swarm.Task) bool { return !died(t) || beforeUpdate(s, t) })
	return reasons(failed)
}

// CutOff is a task that is kept on a node that is down, because it can run nowhere else.
type CutOff struct {
	// Node is a name, and Volume that of a swarm volume which the task mounts, if there is one.
	Node, Volume string
}

// cutOffReasons words the kept tasks of a service as [reasons] would their replacements.
func cutOffReasons(f Facts, service string) (why []string) {
	for _, t := range f.Progress[service].CutOff {
		reason := fmt.Sprintf("%s: its task is kept on %s, which is down, because no other node can run it", swarm.TaskStatePending, t.Node)
		if t.Volume != "" {
			reason = fmt.Sprintf("%s: volume %s is on %s, which is down", swarm.TaskStatePending, t.Volume, t.Node)
		}
		if len(why) < MaxReasons && !slices.Contains(why, reason) {
			why = append(why, reason)
		}
	}
	return why
}

// shortfall finds a service that lacks tasks, or whose tasks keep ending.
func shortfall(f Facts, s swarm.Service, tasks []swarm.Task) []Problem {
	st := s.ServiceStatus
	if st == nil {
		return nil
	}
	every := crashLoop(s, tasks, f.Now)
	why := reasons(current(s, tasks, f.Now))
	why = append(why, cutOffReasons(f, s.ID)...)
	var lack string
	var constraints []string
	switch {
	case waitsForVolume(f, why), hasDoneItsWork(s, tasks):
		return nil
	case st.RunningTasks+st.CompletedTasks+starting(tasks, f.Now) < st.DesiredTasks:
		lack = fmt.Sprintf("%d of %d tasks run", st.RunningTasks, st.DesiredTasks)
		constraints = slices.Concat(unmet(s, f.Nodes), missingDevices(s, f.Nodes))
	case every > 0:
		lack = fmt.Sprintf("its tasks exit and are restarted about every %s", every)
	case s.Spec.Mode.Global != nil && st.DesiredTasks == 0 && slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Status.Err != "" }):
		lack = "it runs on no node"
	default:
		return nil
	}
	p := New(ServiceLacksTasks, s.Spec.Name, lack).WithSince(lackingSince(current(s, tasks, f.Now))).
		WithDetails(slices.Concat(why, constraints, endsOfMaintenance(f.Nodes, why))...).WithHint("skep service ps --no-trunc " + s.Spec.Name)
	if slices.ContainsFunc(why, func(r string) bool { return !strings.HasPrefix(r, string(swarm.TaskStatePending)) }) {
		p.Hint += "; skep service logs --since 24h " + s.Spec.Name + orRollBack(s)
	}
	p.Hint = cmp.Or(reunion(f, s.Spec.Name), p.Hint)
	return []Problem{p}
}

// endsOfMaintenance says how to end the maintenance of each node that is up, and that tasks wait for by the reasons in
// why. Without systemd or the OS image, a restart does not end it.
func endsOfMaintenance(nodes []swarm.Node, why []string) (advice []string) {
	for _, n := range nodes {
		_, inMaintenance := n.Spec.Labels[labelspec.Maintenance]
		awaited := slices.ContainsFunc(why, func(reason string) bool {
			words := strings.FieldsFunc(reason, func(r rune) bool { return strings.ContainsRune(" ,:", r) })
			return strings.Contains(reason, "is in maintenance") && slices.Contains(words, NodeName(n))
		})
		if inMaintenance && awaited && n.Status.State == swarm.NodeStateReady {
			advice = append(advice, "once the work on that node is done, run: skep node update --label-rm skep.maintenance --availability active "+quoted(NodeName(n)))
		}
	}
	return advice
}

// hasDoneItsWork reports whether a service is one of a Compose file's that set something up and end.
// One that publishes a port is a server, and is missed whatever it has ended with.
func hasDoneItsWork(s swarm.Service, tasks []swarm.Task) bool {
	policy := s.Spec.TaskTemplate.RestartPolicy
	mayEnd := policy != nil && policy.Condition != swarm.RestartPolicyConditionAny && policy.Condition != ""
	if !mayEnd || !labelspec.ReportsHealth(s.Spec.Labels) || len(s.Endpoint.Ports) > 0 || len(tasks) == 0 || s.ServiceStatus.DesiredTasks > 1 {
		return false
	}
	last := slices.MaxFunc(tasks, func(a, b swarm.Task) int { return a.CreatedAt.Compare(b.CreatedAt) })
	return last.Status.State == swarm.TaskStateComplete
}

// job reports the errors in those slots of a job's current run that have not completed.
func job(s swarm.Service, tasks []swarm.Task) []Problem {
	slot := func(t swarm.Task) string {
		if s.Spec.Mode.GlobalJob != nil {
			return t.NodeID
		}
		return strconv.Itoa(t.Slot)
	}
	done := map[string]bool{}
	var failed []swarm.Task
	for _, t := range tasks {
		switch {
		case t.ServiceID != s.ID || t.JobIteration == nil || *t.JobIteration != s.JobStatus.JobIteration:
		case t.Status.State == swarm.TaskStateComplete:
			done[slot(t)] = true
		case t.Status.Err != "":
			failed = append(failed, t)
		}
	}
	failed = slices.DeleteFunc(failed, func(t swarm.Task) bool { return done[slot(t)] })
	if len(failed) == 0 {
		return nil
	}
	return []Problem{New(JobFailed, s.Spec.Name, "tasks have failed or cannot start").WithSince(lackingSince(failed)).
		WithDetails(reasons(failed)...).
		WithHint(fmt.Sprintf("skep service ps --no-trunc %[1]s  # to run it again: skep service update --detach --force %[1]s", s.Spec.Name))}
}

// reasons returns why the tasks of one service do not run, the newest first and each once.
func reasons(tasks []swarm.Task) (why []string) {
	late := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool {
		return t.Status.State == swarm.TaskStateRunning || reason(t) == ""
	})
	slices.SortFunc(late, func(a, b swarm.Task) int {
		return cmp.Or(b.Status.Timestamp.Compare(a.Status.Timestamp), cmp.Compare(a.ID, b.ID))
	})
	for _, t := range late {
		r := fmt.Sprintf("%s: %s", t.Status.State, reason(t))
		if len(why) < MaxReasons && !slices.Contains(why, r) {
			why = append(why, r)
		}
	}
	return why
}
