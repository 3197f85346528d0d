package release

import (
	"cmp"
	"slices"
	"time"

	"skep/store/object"
	"skep/store/object/ready"
)

// A service may stop working after its release has succeeded. This file finds such relapses in one snapshot of the
// stack. Whether the release is to blame is decided in watch.go.

// These are how long the old version must work while the new one does not. Each is longer than it takes the swarm to
// hear that a task has recovered.
const (
	crashProof = 20 * time.Second
	errorProof = 40 * time.Second
	// silenceProof covers a request or a health check that hangs until its timeout.
	silenceProof = 70 * time.Second
)

// relapse says how a service fails. The zero value is for one that works.
type relapse struct {
	serviceStatus
	// proof is how long a task must work to be better than the failing ones.
	proof time.Duration
	// seen is when the service last showed the fault.
	seen time.Time
	// mayBeLoad is set if too many visitors would have the same effect on any version, and mayBeStale if a lost
	// connection to an outside service would.
	mayBeLoad, mayBeStale bool
	// began is when the failing task began to run, if it still does.
	began time.Time
}

func (r relapse) exists() bool { return r.proof > 0 }

// relapseOf returns how the service of a step fails now. Tasks that began before calm may suffer from a restart of
// their database, as with a pool of stale connections, and so are no evidence.
func (s State) relapseOf(r *object.Release, step *object.ReleaseStep, now time.Time) relapse {
	live := s.Service(step.Name)
	if live == nil {
		return relapse{}
	}
	calm := s.calmSince(r, step, now)
	found := s.crashLoop(step, calm, now)
	running := slices.DeleteFunc(s.tasksOf(live), func(t Task) bool { return !t.runs() })
	mayWork := func(t Task) bool {
		failsRoute := hasRoutes(step.Spec) && (step.MustAnswer || r.IsRecorded()) && t.servesNothing()
		return t.RunningSince.Before(calm) || !failsRoute && t.Reason != object.ReasonUnhealthy
	}
	if !found.exists() && live.JobStatus == nil && len(running) > 0 && !slices.ContainsFunc(running, mayWork) {
		found = errorsOf(running[0], now)
	}
	if found.exists() && !sameCode(live.Spec, *step.Spec) {
		return relapse{}
	}
	return found
}

func errorsOf(t Task, now time.Time) relapse {
	state, proof := "does not respond on its route", silenceProof
	switch {
	case t.Reason == object.ReasonUnhealthy:
		state = "is unhealthy: " + t.Status.Err
	case t.Served.Response.IsError():
		state, proof = "responds on its route only with server errors", errorProof
	}
	status := serviceStatus{condition: failing, state: state, failedTask: t.ID}
	return relapse{serviceStatus: status, proof: proof, seen: now, mayBeLoad: proof == silenceProof, mayBeStale: proof == errorProof, began: t.began()}
}

// crashLoop returns the relapse of a service whose tasks since calm have crashed, and of which none stays up.
func (s State) crashLoop(step *object.ReleaseStep, calm, now time.Time) relapse {
	live := s.Service(step.Name)
	if live == nil || live.JobStatus != nil || step.Completed || s.wantedTasks(live) == 0 {
		return relapse{} // it is not meant to run
	}
	t := groupTasks(live, s.tasksOf(live), 0)
	crashes := slices.DeleteFunc(t.crashed, func(t Task) bool {
		return !t.UpToDate || t.PreDeploy || !t.hasExited() || t.began().Before(calm)
	})
	staysDown := len(t.running)+len(t.pending) == 0
	if isAccident := len(crashes) == 1 && !staysDown; isAccident || len(crashes) == 0 {
		return relapse{}
	}
	last := slices.MaxFunc(crashes, func(a, b Task) int { return a.Status.Timestamp.Compare(b.Status.Timestamp) })
	found := relapse{serviceStatus: failureStatus(failing, "keeps crashing", []Task{last}), seen: last.Status.Timestamp}
	// A program that always exits after some time must get that far in its old version too.
	found.proof = max(crashProof, last.Status.Timestamp.Sub(last.began())*3/2)
	if slices.ContainsFunc(t.running, func(t Task) bool { return now.Sub(t.began()) >= found.proof }) {
		return relapse{}
	}
	if staysDown {
		found.state, found.seen = failureStatus(failing, "has crashed", []Task{last}).state, now
	}
	return found
}

// calmSince returns since when the services that a step's service may need have run without a break. It is zero if they
// have since the end of the release. Besides its dependencies, they are the unchanged services with data.
func (s State) calmSince(r *object.Release, step *object.ReleaseStep, now time.Time) (calm time.Time) {
	awaited := waitsFor(r.Stack, step.Spec)
	for i := range s.Services {
		live := &s.Services[i]
		name := live.Spec.Name
		other := cmp.Or(r.Step(name), &object.ReleaseStep{Action: object.StepLeave})
		mayBeDatabase := !other.Changes() && slices.Contains(s.Writers, name)
		mayBeNeeded := mayBeDatabase || slices.Contains(awaited, name)
		if other == step || !mayBeNeeded {
			continue
		}
		if shouldRun := live.JobStatus == nil && !other.Completed && !other.Fails && s.wantedTasks(live) > 0; !shouldRun {
			continue
		}
		up := now
		for _, t := range s.tasksOf(live) {
			if t.runs() && t.RunningSince.Before(up) {
				up = t.RunningSince
			}
		}
		if up.After(r.Ended) && up.After(calm) {
			calm = up
		}
	}
	return calm
}

// began returns when a task began to run, or when it was created if it never has.
func (t Task) began() time.Time {
	if t.RunningSince.IsZero() {
		return t.CreatedAt
	}
	return t.RunningSince
}

// works reports whether a task runs, and serves if it has a route.
func (t Task) works() bool {
	e := t.evidence()
	e.MustAnswer = true
	return t.runs() && ready.Of(e) == ready.Ready
}
