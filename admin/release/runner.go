package release

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/object"
	"skep/store/pace"
)

const (
	// pause is the time between two looks at a stack.
	pause = 250 * time.Millisecond
	// refusalTime is how long a refused request is repeated. A port that an earlier step has given up
	// is free a moment later. Other errors are repeated for the time of patience.
	refusalTime = 3 * time.Second
)

// Runner carries releases out. Look, Send and Save are required.
type Runner struct {
	Look Look
	// Send makes the request of a step; see [Send].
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
	// troubleSince is when looks or requests began to fail, and zero while they succeed.
	troubleSince time.Time
}

// Run takes a release to its outcome, and changes it on the way. It may be one that another runner has begun.
func (rn *Runner) Run(ctx context.Context, r *object.Release) error {
	u := &run{Runner: rn, release: r, verdict: newVerdict(time.Now())}
	for {
		before := object.Copy(r)
		hasSent, err := u.round(ctx)
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(before, r) {
			if err = rn.Save(ctx, r); err != nil {
				return err
			}
		}
		if r.Outcome != object.Deploying || rn.Detach && r.Begun && allSent(r) {
			return nil
		}
		if hasSent {
			continue
		}
		if err = pace.Pause(ctx, pause); err != nil {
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

// round looks at the stack once, and either sends the steps that are due or judges the services.
func (u *run) round(ctx context.Context) (hasSent bool, _ error) {
	r := u.release
	state, err := u.Look(ctx)
	if err != nil {
		if ctx.Err() != nil || u.isHopeless(err) {
			return false, err
		}
		return false, nil
	}
	all, due := state.standings(r)
	if len(due) > 0 && !isLost(r, all) {
		return u.sendAll(ctx, due, all, state)
	}
	u.troubleSince = time.Time{}
	r.Begun = true
	note(r, all)
	needsVerdict := !u.Detach || !allSent(r)
	if outcome := u.verdict.outcome(r, all, time.Now()); outcome != object.Deploying && needsVerdict {
		end(r, outcome, all)
	}
	return false, nil
}

// isLost reports whether a release can no longer succeed, so that it should change nothing more.
func isLost(r *object.Release, all map[string]standing) bool {
	for name, o := range all {
		if o.condition == replaced || o.condition == failed && r.Step(name).Changes() {
			return true
		}
	}
	return false
}

func (u *run) sendAll(ctx context.Context, due []*object.ReleaseStep, all map[string]standing, state State) (hasSent bool, _ error) {
	for _, step := range due {
		var err error
		if !state.hasArrived(step) {
			err = u.Send(ctx, step, state)
		}
		switch {
		case err == nil:
			step.Sent = true
			u.troubleSince = time.Time{}
			continue
		case ctx.Err() != nil:
			return false, ctx.Err()
		case u.isHopeless(err):
			all[step.Name] = standing{condition: failed, state: "refused: " + strings.TrimPrefix(err.Error(), "Error response from daemon: ")}
			note(u.release, all)
			end(u.release, object.Failed, all)
		}
		return false, nil // the later steps may depend on this one
	}
	u.release.Begun = u.release.Begun || allSent(u.release)
	return true, nil
}

// isHopeless notes an error, and reports whether errors have lasted too long.
func (u *run) isHopeless(err error) bool {
	if u.troubleSince.IsZero() {
		u.troubleSince = time.Now()
	}
	limit := patience
	refused := errdefs.IsInvalidArgument(err) || errdefs.IsPermissionDenied(err) || errdefs.IsNotFound(err) || errdefs.IsConflict(err) || errdefs.IsNotImplemented(err)
	if refused {
		limit = refusalTime
	}
	return time.Since(u.troubleSince) >= limit
}

// note writes into a release how its services stand.
func note(r *object.Release, all map[string]standing) {
	for name, o := range all {
		r.Step(name).State = o.state
		r.Step(name).Completed = o.completed
	}
}

// end gives a release its outcome, and names the services that are to blame.
func end(r *object.Release, outcome object.Outcome, all map[string]standing) {
	r.Outcome, r.Begun, r.Ended = outcome, true, time.Now()
	r.Atomic = r.Atomic && outcome == object.Failed
	// A service that waits is blamed only if no other is in a worse condition.
	onlyWait := !anyOf(all, func(o standing) bool { return o.condition > waiting })
	var lines []string
	for i := range r.Steps {
		step := &r.Steps[i]
		o := all[step.Name]
		isToBlame := outcome == object.Failed && (o.condition >= silent || o.condition == waiting && onlyWait)
		switch {
		case o.condition == replaced, isToBlame, step.Bystander && o.condition >= failing:
			step.Fails, step.Task = true, o.culprit
			lines = append(lines, fmt.Sprintf("service %s: %s", step.Name, o.state))
		case step.Unsent():
			step.State = "as before"
			if step.Action == object.StepCreate {
				step.State = "not created"
			}
		}
	}
	r.Error = strings.Join(lines, "\n")
}
