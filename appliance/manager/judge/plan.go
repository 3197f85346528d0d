package judge

import (
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
	"skep/store/object/ready"
)

// This file selects the tasks of a rolling update that need a verdict, and turns the comparison of their HTTP errors
// with those of the old tasks (verdict.go) into their status. A new task can pass, be in doubt, which makes the
// update wait, or fail, which it does only after having been in doubt.
//
// A task also answers with errors while another service of its stack, such as its database, is restarting. So the
// verdict depends on how long the rest of the stack has been quiet (stack.go).

const (
	// doubtTime is how long after its monitor period a task may have too many errors to pass, and too few to fail.
	doubtTime = 30 * time.Second
	// settleTime is how long the rest of the stack must have been quiet before a task can fail, if old tasks
	// have served meanwhile and so show that the stack works.
	settleTime = 10 * time.Second
	// patience replaces settleTime if no old task shows that: a database may count as running long before it
	// answers. It is also the longest that a verdict is put off.
	patience = 2 * time.Minute
)

// trial is one service with tasks to judge.
type trial struct {
	service *object.Service
	now     time.Time
	// tasks are all of the service that have run.
	tasks []*object.Task
	// monitored are the new tasks that are in their monitor period or in doubt.
	monitored []*object.Task
	// failed are the tasks that have failed their requests and still run. They may recover.
	failed []*object.Task
	// moot are the tasks that are still in doubt although their update is no longer judged. The doubt is cleared.
	moot []*object.Task
	// quiet is how long the other services of the stack have run undisturbed; see [stackQuiet].
	quiet time.Duration
}

// trials returns the services that have tasks to judge.
func trials(s *store.Snapshot, now time.Time) (all []trial) {
	for svc := range s.Services.All() {
		if rev := s.Revision(svc.ID, svc.SpecVersion); rev == nil || len(rev.Routed) == 0 {
			continue
		}
		tr := trial{service: svc, now: now}
		// A change of labels ends an update's status, but the doubt about its last task remains.
		judged := replace.Judged(svc) || svc.UpdateStatus == nil && replace.JudgedByRoutes(httproute.Routes(s, svc))
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			tr.add(t, judged)
		}
		if len(tr.monitored) > 0 {
			tr.quiet = stackQuiet(s, svc, now)
		}
		if len(tr.monitored)+len(tr.failed)+len(tr.moot) > 0 {
			all = append(all, tr)
		}
	}
	return all
}

// add sorts a task of the service into the lists. judged says whether the service's update is judged by requests.
func (tr *trial) add(t *object.Task, judged bool) {
	if t.RunningSince == 0 {
		return
	}
	tr.tasks = append(tr.tasks, t)
	isNew := t.SpecVersion == tr.service.SpecVersion && tr.service.UpdateStatus != nil && t.RunningSince >= tr.began()
	switch {
	case t.Status.State != swarm.TaskStateRunning:
		// It needs no verdict, but its answers may serve for a comparison.
	case t.Reason == object.ReasonFailsRequests:
		tr.failed = append(tr.failed, t)
	case judged && (t.Reason.InDoubt() || isNew && tr.overtime(t) < 0):
		tr.monitored = append(tr.monitored, t)
	case t.Reason.InDoubt():
		tr.moot = append(tr.moot, t)
	}
}

// began returns when the update began, in Unix nanoseconds.
func (tr *trial) began() int64 {
	if u := tr.service.UpdateStatus; u != nil && u.StartedAt != nil {
		return u.StartedAt.UnixNano()
	}
	return tr.now.UnixNano()
}

func (tr *trial) age(t *object.Task) time.Duration {
	return tr.now.Sub(time.Unix(0, t.RunningSince)).Abs()
}

// overtime returns how long ago a task's monitor period has ended. It is negative before that.
func (tr *trial) overtime(t *object.Task) time.Duration {
	return tr.age(t) - replace.UpdateConfig(tr.service).Monitor
}

// address returns a routed task's address in the routing mesh, whose network is its last.
func address(t *object.Task) netip.Addr {
	if n := len(t.Networks); n > 0 && len(t.Networks[n-1].Addresses) > 0 {
		return t.Networks[n-1].Addresses[0].Addr()
	}
	return netip.Addr{}
}

// evidenceOn collects the answers of the task t, and of the old tasks that it is compared with.
func (tr *trial) evidenceOn(t *object.Task, all outcomes) *evidence {
	var running, ended, revision []netip.Addr
	for _, o := range tr.tasks {
		runs := o.Status.State == swarm.TaskStateRunning
		switch {
		case o.SpecVersion == t.SpecVersion && (runs || o == t):
			revision = append(revision, address(o))
		case o.SpecVersion.Index >= t.SpecVersion.Index || address(o) == address(t):
			// It is not of an older revision, or t has its address now, under which the proxies keep the answers.
		case o.Reason == object.ReasonFailsRequests: // one bad revision does not excuse the next
		case runs && !object.Ended(o.DesiredState):
			running = append(running, address(o))
		case runs || o.AppliedAt >= min(tr.began(), t.CreatedAt.UnixNano()):
			ended = append(ended, address(o))
		}
	}
	// Compare with the old tasks that still run, or else with those that were stopped during the update,
	// or else with those that only the proxies remember.
	old := running
	if len(old) == 0 {
		old = ended
	}
	if len(old) == 0 {
		old = tr.forgotten(all)
	}
	e := &evidence{own: all.historyOf(address(t)), allOld: all.historyOf(old...), oldRun: len(running) > 0, revision: all.historyOf(revision...).served}
	for _, a := range old {
		e.old = append(e.old, all.historyOf(a))
	}
	return e
}

// forgotten returns the addresses that the proxies have answers for, but that no task in the store has. They are of
// old tasks that were deleted, since a swarm may keep no history of tasks.
func (tr *trial) forgotten(all outcomes) (addresses []netip.Addr) {
	for _, proxy := range all {
		for a := range proxy {
			known := slices.ContainsFunc(tr.tasks, func(t *object.Task) bool { return address(t) == a })
			if !known && !slices.Contains(addresses, a) {
				addresses = append(addresses, a)
			}
		}
	}
	return addresses
}

// verdicts returns the tasks whose status changes.
func (tr *trial) verdicts(proxies []api.HTTPTraffic) (changed []object.Object) {
	var all outcomes
	var recent api.HTTPCounts
	for _, p := range proxies {
		all = append(all, p.Tasks[tr.service.Spec.Name])
		recent.Add(p.Recent[tr.service.Spec.Name])
	}
	for _, t := range slices.Concat(tr.monitored, tr.failed, tr.moot) {
		next := object.Copy(t)
		switch {
		case slices.Contains(tr.monitored, t):
			tr.judge(next, tr.evidenceOn(t, all), recent.Sum() < fewestErrors)
		case t.Reason.InDoubt() || tr.evidenceOn(t, all).recovered():
			next.Explain(object.ReasonNone, "")
		}
		if next.Reason != t.Reason || next.Serving != t.Serving {
			changed = append(changed, next)
		}
	}
	return changed
}

// judge writes the verdict into a monitored task. unvisited is set if the service has had almost no recent
// requests, so that the update does not wait for the task to answer enough of them.
func (tr *trial) judge(t *object.Task, e *evidence, unvisited bool) {
	age := tr.age(t)
	// Errors from a time when another service of the stack was disturbed may not be this task's fault. So the
	// requests since then decide, and all since the task's start are used only if those are too few.
	sinceStart, sinceQuiet := e.compare(age), e.compare(min(age, tr.quiet))
	// If the old tasks have served since the stack was last disturbed, all that they need was back by then.
	settled := tr.quiet >= patience || tr.quiet >= settleTime && (sinceQuiet.sideBySide || e.allOld.servedWithin(tr.quiet))
	result, fails := sinceQuiet, sinceQuiet.fails() && settled
	if !fails && sinceQuiet.requests < enoughRequests {
		result = sinceStart
	}
	// If old tasks have done better beside it for this long, the disturbed service does not explain its errors.
	fails = fails || result.fails() && result.sideBySide && age >= patience
	// If the stack was disturbed during or shortly before the task's life, a doubt may last longer.
	longestDoubt := doubtTime
	if tr.quiet < age+patience {
		longestDoubt += patience
	}
	patienceWithError, hasNewError := tr.newError(t)
	hasNewError = hasNewError && !tr.visitorsOverrule(t, e, result)
	// A stack that never becomes quiet must not put the verdict off for ever.
	errorIsFinal := min(age, tr.quiet) >= patienceWithError || age >= patienceWithError+patience
	switch {
	case fails && t.Reason.InDoubt():
		// A task fails only if it was in doubt in an earlier pass: a fault that all tasks share reaches one first.
		t.Explain(object.ReasonFailsRequests, result.String())
	case hasNewError && t.Reason.InDoubt() && errorIsFinal:
		t.Explain(object.ReasonFailsRequests, "it responds on its route with a server error or not at all, whereas the old task handled HTTP requests without errors. "+
			"If that is expected, specify another path to check with the label skep.http.check, or set skep.http.judge=false")
	case e.silent(), hasNewError && ready.Stored(t).Response == object.RespondsNot:
		// It may be slow to start, or hang. Only the visitors who give up count against it.
		t.Explain(object.ReasonSilent, "")
	case hasNewError, result.worse && tr.overtime(t) < longestDoubt:
		t.Explain(object.ReasonDoubtful, "")
	default:
		if t.Reason.InDoubt() {
			t.Explain(object.ReasonNone, "")
		}
		// Without visitors, it takes some seconds to see that a task has crashed or hung after its first response. So the
		// last old tasks stay for as long as the update waits for a verdict.
		isProven := result.requests >= enoughRequests || unvisited && !tr.replacesLastOld(e)
		// Serving must go on showing that ports are missing: it decides which ports the task's successor waits for.
		if isProven && !t.Serving.LacksPorts() {
			t.SetServing(object.ServesRequests)
		}
	}
}

// replacesLastOld reports whether no old task would be left running if all new tasks that await a verdict passed.
func (tr *trial) replacesLastOld(e *evidence) bool {
	awaiting := 0
	for _, t := range tr.monitored {
		if t.Serving != object.ServesRequests {
			awaiting++
		}
	}
	return e.oldRun && len(e.old) <= awaiting
}

// visitorsOverrule reports whether the responses to visitors count for more than an error that a task has sent its node.
func (tr *trial) visitorsOverrule(t *object.Task, e *evidence, result finding) bool {
	hasEnoughVisits := result.requests >= enoughRequests
	if old := replace.Predecessor(slices.Values(tr.tasks), t); old != nil && tr.hasOnlyFailed(old) {
		// Being no worse than a release that has failed is not enough.
		return hasEnoughVisits && count(e.own.within(tr.age(t))).share() <= margin
	}
	// The node asked the old task only at its start. If that has since begun to fail, this release may be the fix.
	mayBeOldError := ready.Stored(t).Response.IsError() && e.oldFailAnyPath()
	return hasEnoughVisits && !result.worse || mayBeOldError
}

// hasOnlyFailed reports whether no task of t's revision has responded well or passed its trial. Such a revision is no
// standard for the next one, which is usually meant to fix it.
func (tr *trial) hasOnlyFailed(t *object.Task) bool {
	return t.Served.Response.IsError() && !slices.ContainsFunc(tr.tasks, func(o *object.Task) bool {
		wasGood := o.Served.Response == object.RespondsWell || o.Serving == object.ServesRequests
		return o.SpecVersion == t.SpecVersion && wasGood
	})
}

// newError reports whether a task responds to its node's requests with a server error or no longer at all, whereas its
// predecessor has responded well. limit is how long that may last while the rest of the stack is quiet.
func (tr *trial) newError(t *object.Task) (limit time.Duration, has bool) {
	response := t.Served.Response
	has = response > object.RespondsWell && tr.responseBefore(t) == object.RespondsWell
	if response != object.RespondsWithError { // its program, or the one behind its web server, may be running a migration
		return ready.Limit(&tr.service.Spec), has
	}
	return doubtTime, has
}

// responseBefore returns how the task that t is compared with has responded to its node.
func (tr *trial) responseBefore(t *object.Task) object.Response {
	old := replace.Predecessor(slices.Values(slices.DeleteFunc(slices.Clone(tr.tasks), tr.hasOnlyFailed)), t)
	if old == nil {
		return object.NotAsked
	}
	response := old.Served.Response
	if old.Serving == object.ServesSomePorts && response == object.NotAsked {
		return object.RespondsWell // the status of such a task names only a bad response
	}
	return response
}
