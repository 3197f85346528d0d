package release

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/object/ready"
	"skep/store/pace"
)

// Ten seconds do not show a leak, or a crash at the first scheduled task. The leader therefore keeps watching a release
// that has succeeded. A service also fails when something that it needs is down, and a rollback would then undo a good
// release for nothing. So one task of the old version is started first, as a trial. The release is to blame only if that
// task works while the new ones continue to fail.
//
// The trial is fresh and has no visitors, which may be all that makes it better. If the failing tasks keep running, a
// task of the new version is therefore started under the same conditions, as a control.
//
// A watch stores nothing. A new leader begins its trials again.

const (
	// WatchTime is how long after its success a release can still fail.
	WatchTime = 5 * time.Minute
	// watchInterval is the time between two reads of the stack's state.
	watchInterval = time.Second
	// retrialPause is the time between the end of a trial that has failed and the next one.
	retrialPause = 30 * time.Second
	// overlap is how long after a trial began to work a crash may still have an earlier cause.
	overlap = 5 * time.Second
	// longestControl limits how long a site stays down while a task of its new version works.
	longestControl = 2 * time.Minute
)

// Trial is one task of a version of a service. It gets no traffic.
type Trial struct {
	// Task returns its task, which is zero until there is one.
	Task func() Task
	// Stop removes it.
	Stop func()
}

// Watcher watches a release that has succeeded.
type Watcher struct {
	Look Look
	// Try starts a trial of a step.
	Try func(ctx context.Context, old *object.ReleaseStep) (*Trial, error)
	// Restart replaces the tasks of a step's service.
	Restart func(ctx context.Context, step *object.ReleaseStep, now State) error

	// restarted has the time of each service's restart, by name.
	restarted map[string]time.Time
}

// suspect is a service with a relapse.
type suspect struct {
	// since is when the relapse was first seen.
	since time.Time
	// trial is nil between trials. worksSince is zero while its task does not work, and nextTrial is when another may begin.
	trial                 *Trial
	worksSince, nextTrial time.Time
	// control is a trial of the new version, or nil. It shows whether that also fails without visitors.
	control *Trial
}

// Watch returns when the time is up, or r has turned out to be bad. In the second case r has failed, and keeps Atomic
// only if it is to be rolled back. alsoBad has the earlier releases that had the same fault.
func (w *Watcher) Watch(ctx context.Context, r *object.Release) (alsoBad []*object.Release, _ error) {
	suspects := map[string]*suspect{}
	w.restarted = map[string]time.Time{}
	defer func() {
		for _, s := range suspects {
			s.endTrial()
		}
	}()
	// The clock of the leader that has ended the release may have been ahead.
	end := time.Now().Add(min(WatchTime, time.Until(r.Ended.Add(WatchTime))))
	hasOpenQuestion := func() bool { return hasOpenTrial(suspects) || w.awaitsRecurrence() }
	for now := time.Now(); now.Before(end) || hasOpenQuestion() && now.Before(end.Add(ready.DefaultLimit)); now = time.Now() {
		state, err := w.Look(ctx)
		if err != nil {
			return nil, err
		}
		for i := range r.Steps {
			step := &r.Steps[i]
			releases := state.sinceChange(r, step)
			if len(releases) == 0 {
				continue
			}
			found, s := state.relapseOf(r, step, now), suspects[step.Name]
			switch {
			case !found.exists() && s != nil:
				s.endTrial()
				delete(suspects, step.Name)
			case found.exists() && s == nil:
				suspects[step.Name] = &suspect{since: now}
			case found.exists() && w.convicts(ctx, releases, step, state, s, found):
				return releases[:len(releases)-1], nil
			}
		}
		if err = pace.Pause(ctx, watchInterval); err != nil {
			return nil, err
		}
	}
	r.Atomic = false
	return nil, nil
}

// sinceChange returns the releases from the one that changed a service up to r, or nil if the service is not watched.
// A deploy of another service must not end the watch of the deploy just before it.
func (s State) sinceChange(r *object.Release, step *object.ReleaseStep) []*object.Release {
	if step.Spec == nil {
		return nil
	}
	if !step.Bystander {
		return []*object.Release{r}
	}
	history := s.upTo(r)
	for i, each := range slices.Backward(history) {
		wasWatched := each.Outcome == object.Succeeded && !each.IsRollback() && r.Ended.Sub(each.Ended) < WatchTime
		earlier := each.Step(step.Name)
		if !wasWatched || earlier == nil {
			break
		}
		if earlier.Changes() && !earlier.Bystander {
			return history[i:]
		}
	}
	return nil
}

// hasOpenTrial reports whether a trial is starting or works, so that its result is worth more than [WatchTime].
func hasOpenTrial(suspects map[string]*suspect) bool {
	for _, s := range suspects {
		if s.trial == nil {
			continue
		}
		if t := s.trial.Task(); !t.runs() || t.works() {
			return true
		}
	}
	return false
}

// awaitsRecurrence reports whether a service was restarted too recently to know that this has cured it.
func (w *Watcher) awaitsRecurrence() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(w.restarted)), func(at time.Time) bool { return time.Since(at) < WatchTime })
}

// convicts continues the trial for a service with a relapse. If the releases are to blame, it records that in the last one.
func (w *Watcher) convicts(ctx context.Context, releases []*object.Release, step *object.ReleaseStep, state State, s *suspect, found relapse) bool {
	r := releases[len(releases)-1]
	old, obstacle := state.wayBack(releases, step)
	since := s.since
	if obstacle == "" {
		w.continueTrial(ctx, s, old)
		since = s.worksSince
		// A restart cures a lost connection for good, so errors that return after it need no control.
		_, isRecurrence := w.restarted[step.Name]
		needsControl := found.mayBeLoad || found.mayBeStale && !isRecurrence
		if needsControl && !w.failsWhenIdle(ctx, s, step) {
			w.restartIfStale(ctx, s, step, state, found)
			return false
		}
	}
	if since.IsZero() || time.Since(since) < found.proof || found.seen.Sub(since) < overlap {
		return false
	}
	// It has served, and must do so again to count as recovered.
	step.Bystander, step.MustAnswer = false, step.MustAnswer || hasRoutes(step.Spec)
	step.Fails, step.State, step.Task = true, found.state, found.failedTask
	consequence := "Its old version works"
	if obstacle != "" {
		consequence = "It is not rolled back, because " + obstacle
	}
	r.Error = strings.TrimSpace(fmt.Sprintf("%s\nservice %s, after the deploy: %s\n%s", r.Error, step.Name, step.State, consequence))
	r.Outcome, r.Ended, r.Atomic = object.Failed, time.Now(), obstacle == ""
	return true
}

func (w *Watcher) continueTrial(ctx context.Context, s *suspect, old *object.ReleaseStep) {
	if s.trial == nil {
		if time.Now().After(s.nextTrial) {
			s.trial, _ = w.Try(ctx, old) // a version that cannot be started does not work either
			s.nextTrial = time.Now().Add(retrialPause)
		}
		return
	}
	switch t := s.trial.Task(); {
	case object.Ended(t.Status.State), t.isStopping():
		s.endTrial()
		s.nextTrial = time.Now().Add(retrialPause)
	case !t.works():
		s.worksSince = time.Time{}
	case s.worksSince.IsZero():
		s.worksSince = time.Now()
	}
}

// restartIfStale restarts a service whose trial and control both work.
func (w *Watcher) restartIfStale(ctx context.Context, s *suspect, step *object.ReleaseStep, state State, found relapse) {
	if !found.mayBeStale || s.worksSince.IsZero() || s.control == nil {
		return
	}
	// The fault may come with age, so the control first gets as old as the failing task was.
	age := min(max(s.since.Sub(found.began)+2*overlap, found.proof), longestControl)
	control := s.control.Task()
	if control.works() && time.Since(control.began()) >= age && w.Restart(ctx, step, state) == nil { // else the next look tries again
		w.restarted[step.Name] = time.Now()
		s.endTrial()
		s.nextTrial = time.Now().Add(retrialPause) // the failing tasks are replaced meanwhile
	}
}

// failsWhenIdle reports whether a task of the new version fails under the same conditions as the trial of the old one.
func (w *Watcher) failsWhenIdle(ctx context.Context, s *suspect, step *object.ReleaseStep) bool {
	if s.control == nil && s.trial != nil {
		s.control, _ = w.Try(ctx, step) // without it there is no evidence
	}
	if s.control == nil {
		return false
	}
	t := s.control.Task()
	return t.runs() && !t.works() || t.died() && t.hasExited()
}

func (s *suspect) endTrial() {
	for _, trial := range []*Trial{s.trial, s.control} {
		if trial != nil {
			trial.Stop()
		}
	}
	s.trial, s.control, s.worksSince = nil, nil, time.Time{}
}

// DeclinesRollback reports whether a step's service has a route, and asks for another failure action than a rollback.
func DeclinesRollback(step *object.ReleaseStep) bool {
	return step.Spec != nil && object.HasRoute(step.Spec) && object.FailureAction(step.Spec) != swarm.UpdateFailureActionRollback
}

// wayBack returns the step to which a rollback would return a service, or why the leader must leave that to a user.
// Visitors have used the release for a while, so the data may no longer suit the old code.
func (s State) wayBack(releases []*object.Release, step *object.ReleaseStep) (old *object.ReleaseStep, obstacle string) {
	if DeclinesRollback(step) {
		return nil, "the failure_action of " + step.Name + " is not rollback"
	}
	if releases[0].IsRecorded() && object.FailureAction(step.Spec) != swarm.UpdateFailureActionRollback {
		return nil, "it came through Docker's API, and the failure_action of " + step.Name + " is not rollback"
	}
	var steps []*object.ReleaseStep
	for _, r := range releases {
		steps = append(steps, decidingSteps(r)...)
	}
	for _, other := range steps {
		live := s.Service(other.Name)
		isJob := other.Completed && !other.Skips || live != nil && s.actsAsJob(live) // a trial would run it again
		isMigration := isJob || other.Spec.Labels[labelspec.PreDeploy] != ""
		switch {
		case !other.Changes():
		case isMigration:
			return nil, "it has run the migration of " + other.Name
		case slices.Contains(s.Writers, other.Name):
			return nil, "service " + other.Name + " may have changed the data in its volume"
		}
	}
	history := s.upTo(releases[0])
	if target := lastGood(history[:len(history)-1]); target != nil {
		old = Whole(target, s.History).Step(step.Name)
	}
	switch {
	case old == nil || old.Spec == nil:
		return nil, "service " + step.Name + " has no earlier version that worked"
	case sameCode(*old.Spec, *step.Spec):
		return nil, "service " + step.Name + " is unchanged, so no old task can show the cause"
	}
	return old, ""
}
