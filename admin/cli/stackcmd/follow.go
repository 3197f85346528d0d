package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/warning"
)

// A deployment or rollback is a release: a list of steps, one for each service, which are "sent" to the swarm in
// order. The swarm's leader sends them, and the command only polls the stack's history and prints what changes.

const (
	// maxOutage is how long the server may be unreachable, or without a leader, while the client waits for a release.
	maxOutage  = 2 * time.Minute
	retryPause = 500 * time.Millisecond
	// maxFields limits how many changed fields of a service are named.
	maxFields = 6
	// quietTime is how long the command may print nothing before it says what it is waiting for.
	quietTime = 3 * time.Second
)

// follower prints the progress of one release, and decides when the command may end.
type follower struct {
	docker command.Cli
	stack  string
	warn   func(...string)
	// detach ends the command as soon as the release has begun. With untilAll it also waits until all steps
	// are sent. quiet suppresses the progress.
	detach, untilAll, quiet bool
	// atomic makes it an error if the release could not apply all changes to files. That can happen despite the earlier
	// check, because a task can write to a volume after the plan has compared it.
	atomic bool
	// allSent is called once, when all steps are sent. It may be nil.
	allSent func() error
	// fills has the names of the new volumes to which allSent copies their initial files.
	fills []string

	// steps is the plan of the release.
	steps []api.StackStep
	// withheld describes the changes that the plan could not deploy.
	withheld []string
	// shown is the release as it was printed last, and isSent says whether all its steps are sent.
	shown  api.Release
	isSent bool
	// printedStates has the lines about services that were already printed.
	printedStates []string
	// changesNothing is set if the command waits only for unchanged services that fail.
	changesNothing bool
	// saidServes is set once the command has said that the new version serves.
	saidServes bool
}

func isUnsent(s api.ReleaseService) bool { return s.Action != object.StepKeep && !s.Sent }

// follow prints the plan of a release and its progress. It returns an error unless the release succeeds or the command
// detaches from it.
func (f *follower) follow(ctx context.Context, reply api.ReleaseReply) error {
	f.steps = reply.Steps
	f.withheld = reply.Withheld
	f.warn(slices.DeleteFunc(slices.Clone(reply.Warnings), func(text string) bool { return slices.Contains(reply.LastWarnings, text) })...)
	defer f.warn(reply.LastWarnings...)
	printLines(f.docker.Out(), warning.Group(reply.Notes))
	f.printUploads()
	if reply.Run != nil {
		return f.checkUnchanged(ctx, reply.Run)
	}
	r, history, err := f.await(ctx, reply.Number)
	switch {
	case err != nil:
		return err
	case r.Outcome == object.Deploying:
		fmt.Fprintf(f.docker.Err(), "Release %d is deploying in the background%s. Check it with 'skep stack history %s'.\n", r.Number, withheldClause(r), f.stack)
		return nil
	case f.detach && f.isSent && r.Outcome != object.Succeeded: // the exit code must not depend on how soon the outcome is known
		f.warn(fmt.Sprintf("release %d has not succeeded: %s", r.Number, r.Error))
		return nil
	}
	f.warn(slices.DeleteFunc(r.Warnings, func(text string) bool { return slices.Contains(reply.Warnings, text) })...) // those of the leader
	err = f.report(ctx, r)
	// The leader clears Atomic when it stores the rollback, which may be before we have seen the failure.
	goesBack := r.Atomic || history.Releases[len(history.Releases)-1].Origin != 0
	switch {
	case err == nil && f.atomic && len(r.Withheld) > 0:
		return fmt.Errorf("release %d of %s runs%s. %s", r.Number, f.stack, withheldClause(r), filetree.ConflictAdvice)
	case err == nil:
		f.printLastLine(fmt.Sprintf("Release %d of %s has succeeded", r.Number, f.stack), r)
	case r.Origin != 0:
		// The rollback has failed, and another one would only repeat it.
	case r.Outcome == object.Failed && goesBack:
		return f.followRollback(ctx, r, err)
	case r.Outcome == object.Failed && history.Previous != 0:
		return fmt.Errorf("%w\nTo return to release %d, run: skep stack rollback %s", err, history.Previous, f.stack)
	}
	return err
}

// printUploads names the networks, secrets and configs that the server has stored for the release.
func (f *follower) printUploads() {
	verbs := map[string]string{api.StepCreate: "Creating", api.StepUpdate: "Updating"}
	for _, step := range f.steps {
		if verb := verbs[step.Action]; verb != "" && step.Kind != "service" {
			fmt.Fprintln(f.docker.Out(), verb, step.Kind, step.Name)
		}
	}
}

// printLastLine prints the result of a release that has not failed. If some changes were not deployed, it does so even
// with --quiet.
func (f *follower) printLastLine(result string, r api.Release) {
	if !f.quiet || len(r.Withheld) > 0 {
		fmt.Fprintf(f.docker.Out(), "%s%s.\n", result, withheldClause(r))
	}
}

// addWithheld copies the plan's list of undeployed changes into a release that the swarm has stored without it.
func (f *follower) addWithheld(r api.Release) api.Release {
	if len(r.Withheld) == 0 {
		r.Withheld = f.withheld
	}
	return r
}

// withheldClause returns the end of a sentence that lists the files and images that a release did not deploy, or "".
func withheldClause(r api.Release) string {
	if len(r.Withheld) == 0 {
		return ""
	}
	return ", but " + apiclient.Printable(strings.TrimSuffix(strings.Join(r.Withheld, "; "), "."))
}

// checkUnchanged reports on a release that repeats one that has succeeded. It has no step to send, so the leader does
// not look at it. The user still learns of the services that have begun to fail since.
func (f *follower) checkUnchanged(ctx context.Context, r *object.Release) error {
	f.changesNothing = true
	runner := release.Runner{
		Look: newRemoteStack(f.docker.Client(), f.stack).look, Detach: f.detach,
		Save: func(_ context.Context, r *object.Release) error { return f.show(release.View(r)) },
		Send: func(context.Context, *object.ReleaseStep, release.State) error {
			return errors.New("the server has not stored the release")
		},
	}
	if err := runner.Run(ctx, r); err != nil {
		return err
	}
	result := f.addWithheld(release.View(r))
	if r.Outcome != object.Deploying {
		if err := f.report(ctx, result); err != nil {
			return err
		}
	}
	fmt.Fprintf(f.docker.Out(), "No service changes%s.\n", withheldClause(result))
	return nil
}

// await returns a stored release when it has an outcome, or when the client need not wait any longer.
func (f *follower) await(ctx context.Context, number uint64) (r api.Release, history api.History, err error) {
	ticker := time.NewTicker(quietTime)
	defer ticker.Stop()
	for {
		if history, err = f.nextOrExplain(ctx, history.Version, ticker.C); err != nil {
			return r, history, fmt.Errorf("cannot follow release %d, which continues in the background (check it with 'skep stack history %s'): %w", number, f.stack, err)
		}
		i := slices.IndexFunc(history.Releases, func(r api.Release) bool { return r.Number == number })
		if i < 0 {
			return r, history, fmt.Errorf("stack %s was removed during release %d", f.stack, number)
		}
		r = f.addWithheld(history.Releases[i])
		if err = f.show(r); err != nil {
			return r, history, err
		}
		if r.Serves && !f.saidServes && !f.quiet && !f.detach {
			f.saidServes = true
			fmt.Fprintf(f.docker.Out(), "Release %d is serving. Checking that it stays up.\n", number)
		}
		mayLeave := f.detach && r.Begun && (f.isSent || !f.untilAll)
		if mayLeave || r.Outcome != object.Deploying {
			return r, history, nil
		}
	}
}

// nextOrExplain is [follower.next]. At each tick meanwhile, it prints what the release is waiting for, if that is new.
func (f *follower) nextOrExplain(ctx context.Context, version uint64, ticks <-chan time.Time) (history api.History, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		history, err = f.next(ctx, version)
	}()
	for {
		select {
		case <-done:
			return history, err
		case <-ticks:
			before := len(f.printedStates)
			for _, s := range f.shown.Services {
				if line := progressLine(s); s.Waits && !f.quiet && !f.waitsForUs(s) && !slices.Contains(f.printedStates, line) {
					f.printedStates = append(f.printedStates, line)
				}
			}
			printLines(f.docker.Out(), warning.Group(f.printedStates[before:]))
		}
	}
}

// next waits until the stack's history differs from the given version, and returns it. With version 0 it does not
// wait. It retries after errors that a change of leader can cause.
func (f *follower) next(ctx context.Context, version uint64) (api.History, error) {
	path := route(f.stack, "releases")
	if version != 0 {
		path = apiclient.Query(path, "after", strconv.FormatUint(version, 10))
	}
	var lostSince time.Time
	for {
		var history api.History
		err := apiclient.Poll(ctx, f.docker, path, &history)
		if err == nil {
			return history, nil
		}
		if lostSince.IsZero() {
			lostSince = time.Now()
		}
		refusal, isRefused := errors.AsType[*apiclient.ServerError](err)
		isPermanent := isRefused && refusal.Status < http.StatusInternalServerError
		if isPermanent || time.Since(lostSince) > maxOutage {
			return history, err
		}
		if err = pace.Pause(ctx, retryPause); err != nil {
			return history, err
		}
	}
}

// followRollback waits for the rollback that the swarm starts when a release fails. It always returns
// an error, which describes the failure and the outcome of the rollback.
func (f *follower) followRollback(ctx context.Context, failed api.Release, failure error) error {
	for version := uint64(0); ; {
		history, err := f.next(ctx, version)
		if err != nil || len(history.Releases) == 0 {
			return errors.Join(failure, err)
		}
		version = history.Version
		switch last := history.Releases[len(history.Releases)-1]; {
		case last.Number == failed.Number && last.Atomic:
			// The leader has yet to begin the rollback.
		case last.Number == failed.Number:
			// The leader could not roll back: it has cleared Atomic, and appended the reason to Error.
			return fmt.Errorf("%w%s", failure, printableLines(strings.TrimPrefix(last.Error, failed.Error)))
		case last.Origin == 0: // the newer release is not a rollback
			return fmt.Errorf("%w\nIt is not rolled back, because release %d has superseded it", failure, last.Number)
		default:
			fmt.Fprintf(f.docker.Out(), "\nRelease %d has failed. %s\n", failed.Number, rollbackNotice(f.stack, last.Origin))
			f.warn(last.Warnings...)
			back := &follower{docker: f.docker, stack: f.stack, warn: f.warn, quiet: f.quiet}
			r, _, err := back.await(ctx, last.Number)
			if err == nil {
				err = back.report(ctx, r)
			}
			if err != nil {
				return fmt.Errorf("%w\nThe rollback has not succeeded: %w", failure, err)
			}
			return fmt.Errorf("release %d of stack %s has failed, and is rolled back:\n%s", failed.Number, f.stack, printableLines(failed.Error))
		}
	}
}

// show prints what has happened to a release since the last call. It calls allSent when it first sees that all steps
// are sent.
func (f *follower) show(r api.Release) error {
	for i, s := range r.Services {
		var before api.ReleaseService
		if i < len(f.shown.Services) {
			before = f.shown.Services[i]
		}
		isReverting := r.Outcome == object.Deploying && s.Fails
		switch {
		case isReverting && !before.Fails:
			fmt.Fprintf(f.docker.Out(), "The old version does not start, so service %s returns to the version from before the rollback\n", s.Name)
		case s.Sent && !before.Sent && s.Action != object.StepKeep && !isReverting:
			fmt.Fprintln(f.docker.Out(), f.sentLine(s))
		}
		// Without --detach we print unusual states at once, and each one once. With --detach we print the services that
		// are still waiting to be sent.
		isOfInterest := !s.Routine && r.Outcome == object.Deploying && !slices.Contains(f.printedStates, progressLine(s))
		if f.detach {
			isOfInterest = isUnsent(s)
		}
		isNews := (s.Action != object.StepKeep || f.changesNothing) && s.State != before.State && s.State != "" && !f.waitsForUs(s)
		if isNews && isOfInterest && !f.quiet {
			fmt.Fprintln(f.docker.Out(), progressLine(s))
			f.printedStates = append(f.printedStates, progressLine(s))
		}
	}
	f.shown = r
	if f.isSent || slices.ContainsFunc(r.Services, isUnsent) {
		return nil
	}
	f.isSent = true
	if f.allSent == nil {
		return nil
	}
	return f.allSent()
}

// waitsForUs reports whether a service waits for files that this command is about to copy. That state is not
// printed, because its text tells the user to deploy again.
func (f *follower) waitsForUs(s api.ReleaseService) bool {
	return slices.ContainsFunc(f.fills, func(volume string) bool { return strings.Contains(s.State, "volume "+volume+" waits for the files") })
}

// sentLine describes a step that was sent, and names the fields that it changes. It leaves out their values, which
// may be passwords, since the output may end up in the log of a CI job.
func (f *follower) sentLine(s api.ReleaseService) string {
	switch s.Action {
	case object.StepCreate:
		return "Creating service " + s.Name
	case object.StepRemove:
		return "Removing service " + s.Name
	default:
	}
	i := slices.IndexFunc(f.steps, func(step api.StackStep) bool { return step.Kind == "service" && step.Name == s.Name })
	if i < 0 || f.steps[i].ID == "" {
		return "Updating service " + s.Name
	}
	fields := changedFields(f.steps[i].Changes)
	if len(fields) > maxFields {
		fields = append(fields[:maxFields], "and more")
	}
	return apiclient.Printable(strings.TrimSuffix(fmt.Sprintf("Updating service %s (id: %s): %s", s.Name, f.steps[i].ID, strings.Join(fields, ", ")), ": "))
}

// changedFields names each changed field once. Skep's internal labels and secrets, which hold an image's name and the
// project's files, are shown as "Image" and "Files".
func changedFields(changes []api.StackChange) (fields []string) {
	hasOtherFiles := slices.ContainsFunc(changes, func(c api.StackChange) bool { return api.IsPartName(c.From) || api.IsPartName(c.To) })
	for _, c := range changes {
		field, _, _ := strings.Cut(fieldOf(c), "[")
		switch field {
		case "Job", "Update":
			field = "the " + strings.ToLower(field) + " " + c.To
		case "Labels." + api.ImageLabel:
			field = "Image"
		case "ContainerSpec.Labels." + labelspec.Versions, "ContainerSpec.Labels." + labelspec.Files, "ContainerSpec.Labels." + labelspec.JobInputs:
			field = "Files"
		case "Secrets":
			if hasOtherFiles { // a secret of the user's that changes too has a line of its own
				field = "Files"
			}
		}
		if !slices.Contains(fields, field) {
			fields = append(fields, field)
		}
	}
	return fields
}

func progressLine(s api.ReleaseService) string { return apiclient.Printable(s.Name + ": " + s.State) }
