package release

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/object"
	"skep/store/pace"
)

// A release is the stored plan of a deploy or rollback, with one step for each service: a request to create, update or
// remove it. A step must wait for its dependencies, and the new tasks may crash after it was sent, so a loop polls the
// stack until the result is known. order.go says which steps are due, and verdict.go when the release has succeeded or
// failed.

const (
	// pollInterval is the time between two reads of the stack's state.
	pollInterval = 250 * time.Millisecond
	// rejectionGrace is how long a request that the API rejects is retried. A port that an earlier step has released
	// only becomes free a moment later. Requests with other errors are retried for [failureGrace].
	rejectionGrace = 3 * time.Second
)

// Runner carries out a planned release. It polls the stack, sends each step when its dependencies are ready, and
// watches the services until the release has an outcome. All progress is recorded in the release itself, so another
// runner can take over. Look, Send and Save are required.
type Runner struct {
	// Look reads the present state of the stack.
	Look Look
	// Send carries out a step.
	Send func(ctx context.Context, step *object.ReleaseStep, now State) error
	// Save is called with the release whenever that has changed. Its error ends the run.
	Save func(context.Context, *object.Release) error
	// Detach ends the run when all steps are sent.
	Detach bool
}

// run is one call of [Runner.Run].
type run struct {
	*Runner
	release *object.Release
	verdict *verdict
	// failingSince is when Look or Send began to fail, and zero while they succeed.
	failingSince time.Time
}

// Run carries out r until it has an outcome, and records the progress in r. Another runner may have begun r.
func (rn *Runner) Run(ctx context.Context, r *object.Release) error {
	cur := &run{Runner: rn, release: r, verdict: newVerdict(time.Now())}
	for {
		before := object.Copy(r)
		hasSent, err := cur.poll(ctx)
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(before, r) {
			if err = rn.Save(ctx, r); err != nil {
				return err
			}
		}
		canDetach := rn.Detach && r.Begun && allSent(r)
		if r.Outcome != object.Deploying || canDetach {
			return nil
		}
		if hasSent {
			continue
		}
		if err = pace.Pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

func allSent(r *object.Release) bool {
	for i := range r.Steps {
		if r.Steps[i].Unsent() {
			return false
		}
	}
	return true
}

// poll reads the stack's state once. It then either sends the steps that are due, or checks whether the release has an
// outcome.
func (cur *run) poll(ctx context.Context) (hasSent bool, _ error) {
	r := cur.release
	state, err := cur.Look(ctx)
	if err != nil {
		if ctx.Err() != nil || cur.retriesExhausted(err) {
			return false, err
		}
		return false, nil // the next poll tries again
	}
	statuses, due := state.evaluate(r, time.Now())
	if len(due) > 0 && !cannotSucceed(r, statuses) {
		return cur.sendAll(ctx, due, statuses, state)
	}
	cur.failingSince = time.Time{}
	r.Begun = true
	recordStatuses(r, statuses)
	for name, status := range statuses {
		if status.mustResume {
			_ = cur.Send(ctx, r.Step(name), state) // the next poll repeats that, and a pause that stays harms no task
		}
	}
	needsVerdict := !cur.Detach || !allSent(r)
	outcome := cur.verdict.outcome(r, statuses, time.Now())
	if outcome == object.Deploying || !needsVerdict {
		return false, nil
	}
	isFailedRollback := outcome == object.Failed && r.IsRollback() && !r.IsRecorded()
	if isFailedRollback && state.revertFailedSteps(r, statuses) {
		cur.verdict = newVerdict(time.Now()) // the reverted services get the full time to start
		return false, nil
	}
	finish(r, outcome, statuses)
	return false, nil
}

// cannotSucceed reports whether somebody else has changed a service, or a service that the release changes has failed
// permanently. No more steps are sent then. A rollback continues after a failure, to restore as many services as it
// can.
func cannotSucceed(r *object.Release, statuses map[string]serviceStatus) bool {
	for name, status := range statuses {
		hasFailed := status.condition == failed && r.Step(name).Changes() && !r.Step(name).Bystander
		endsRelease := hasFailed && !r.IsRollback()
		if status.condition == replaced || endsRelease {
			return true
		}
	}
	return false
}

// sendAll sends the due steps in order, and stops at the first error. The next poll repeats that step, until the
// errors have lasted too long and the release fails. hasSent is set only if all steps were sent.
func (cur *run) sendAll(ctx context.Context, due []*object.ReleaseStep, statuses map[string]serviceStatus, state State) (hasSent bool, _ error) {
	for _, step := range due {
		var err error
		if !state.wasApplied(step) {
			if cur.release.IsRollback() && step.Spec != nil { // a user may have scaled the service, for example, since the plan
				step.Spec = new(state.withUserChanges(cur.release, *step.Spec))
			}
			err = cur.Send(ctx, step, state)
		}
		switch {
		case err == nil:
			step.Sent = true
			cur.failingSince = time.Time{}
			continue
		case ctx.Err() != nil:
			return false, ctx.Err()
		case cur.retriesExhausted(err):
			statuses[step.Name] = serviceStatus{condition: failed, state: "refused: " + strings.TrimPrefix(err.Error(), "Error response from daemon: ")}
			recordStatuses(cur.release, statuses)
			finish(cur.release, object.Failed, statuses)
		}
		return false, nil // the later steps may depend on this one
	}
	cur.release.Begun = cur.release.Begun || allSent(cur.release)
	return true, nil
}

// retriesExhausted records an error, and reports whether errors have lasted too long to try again.
func (cur *run) retriesExhausted(err error) bool {
	if cur.failingSince.IsZero() {
		cur.failingSince = time.Now()
	}
	limit := failureGrace
	refused := errdefs.IsInvalidArgument(err) || errdefs.IsPermissionDenied(err) || errdefs.IsNotFound(err) || errdefs.IsConflict(err) || errdefs.IsNotImplemented(err) ||
		errdefs.IsFailedPrecondition(err) || errdefs.IsOutOfRange(err) || errdefs.IsAlreadyExists(err)
	if refused {
		limit = rejectionGrace
	}
	return time.Since(cur.failingSince) >= limit
}

// recordStatuses copies the status of each service into its step, where clients read it.
func recordStatuses(r *object.Release, statuses map[string]serviceStatus) {
	for name, status := range statuses {
		step := r.Step(name)
		step.State = status.state
		step.Completed = status.completed
		// Routine marks a state that every good release passes through.
		step.Routine = status.condition < notServing && !status.isDelayed
		if status.condition == notServing {
			// Many healthy applications take a while to respond, so this is not worded as an error. If the service
			// never responds, [finish] reports that.
			step.State = fmt.Sprintf("is starting, and is not ready yet: %s. It has up to %s (deploy.update_config.monitor changes that)",
				status.notServingReason, minutesOrSeconds(status.limit(step)))
		}
	}
}

func minutesOrSeconds(d time.Duration) string {
	if d > time.Minute && d%time.Minute == 0 {
		return fmt.Sprintf("%.0f minutes", d.Minutes())
	}
	return fmt.Sprintf("%.0f seconds", d.Seconds())
}

// finish gives a release its outcome, and lists the services that caused a failure in r.Error.
func finish(r *object.Release, outcome object.Outcome, statuses map[string]serviceStatus) {
	var lines []string
	if wasReverted := r.Error != ""; wasReverted { // a rollback that had to be reverted has failed, even if all services run
		lines = []string{r.Error}
		outcome = object.Failed
	}
	r.Outcome = outcome
	r.Begun = true
	r.Ended = time.Now()
	// A service that waits is blamed only if no other is in a worse condition.
	onlyWait := !slices.ContainsFunc(decidingSteps(r), func(step *object.ReleaseStep) bool { return statuses[step.Name].condition > waiting })
	for i := range r.Steps {
		step := &r.Steps[i]
		status := statuses[step.Name]
		heldItUp := status.condition == waiting && onlyWait
		isToBlame := outcome == object.Failed && (status.condition >= notServing || heldItUp)
		// A bystander that fails is reported even if the release has succeeded.
		isFailingBystander := step.Bystander && status.condition >= failing
		switch {
		case status.condition == replaced, isToBlame, isFailingBystander:
			step.Fails = true
			step.State = status.state
			step.Task = status.failedTask
			lines = append(lines, fmt.Sprintf("service %s: %s", step.Name, status.state))
		case step.Unsent():
			step.State = "as before"
			if step.Action == object.StepCreate {
				step.State = "not created"
			}
		case outcome == object.Succeeded && status.response > object.RespondsWell:
			r.Warnings = append(r.Warnings, badResponseWarning(step.Name, status.response))
		}
	}
	r.Error = strings.Join(lines, "\n")
}

// badResponseWarning returns the warning for a bad HTTP response that did not fail the release, because no earlier task
// is known to have responded better.
func badResponseWarning(service string, response object.Response) string {
	what := "responds on its route with a server error"
	if response == object.RespondsNot {
		what = "does not respond on its route"
	}
	return fmt.Sprintf("service %s %s. See 'skep service logs %[1]s'. If that is expected, set the label skep.http.check to a path that works", service, what)
}
