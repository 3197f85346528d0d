package stackstate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/admin/release"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Problems returns those of stacks and their releases. A release is one deploy or rollback of a stack.
func Problems(f problems.Facts, s *store.Snapshot) (all []problems.Problem) {
	for r := range s.Releases.All() {
		switch {
		case s.LastRelease(r.Stack) != r:
		case r.Outcome == object.Failed && !f.Stale && release.Lingers(r, Stack(s, r.Stack)):
			all = append(all, failed(s, r))
		case r.Outcome == object.Succeeded && len(r.Withheld) > 0:
			all = append(all, incomplete(r))
		case r.IsRollback() && f.Now.Sub(r.CreatedAt) < rollbackNews:
			if undone := release.RolledBack(s.History(r.Stack)); undone != nil {
				all = append(all, rolledBack(undone, r))
			}
		}
	}
	return slices.Concat(all, rolledBackUpdates(f, s), formerUses(s))
}

// rollbackNews is how long an automatic rollback is reported. Nobody may have been watching.
const rollbackNews = 24 * time.Hour

func rolledBack(undone, rollback *object.Release) problems.Problem {
	details := slices.Concat(strings.Split(undone.Error, "\n"), rollback.Warnings)
	return problems.New(problems.RolledBack, undone.Stack, undone.Number).WithSince(rollback.CreatedAt).
		WithDetails(details[:min(len(details), problems.MaxReasons)]...).
		WithHint(fmt.Sprintf("skep stack history %s  # fix the cause, and deploy again", undone.Stack))
}

// rolledBackUpdates reports the automatic rollbacks of services that are in no release.
func rolledBackUpdates(f problems.Facts, s *store.Snapshot) (all []problems.Problem) {
	for svc := range s.Services.All() {
		u := svc.UpdateStatus
		// Only an automatic rollback leaves no previous spec.
		isUndone := u != nil && u.State == swarm.UpdateStateRollbackCompleted && u.CompletedAt != nil && svc.PreviousSpec == nil
		if !isUndone || svc.PendingDelete || f.Now.Sub(*u.CompletedAt) >= rollbackNews {
			continue
		}
		if step := s.LastRelease(svc.Spec.Labels[labelspec.Stack]).Step(svc.Spec.Name); step == nil || step.Spec == nil {
			all = append(all, problems.New(problems.UpdateRolledBack, svc.Spec.Name).WithSince(*u.CompletedAt).
				WithHint(fmt.Sprintf("skep service ps --no-trunc %s  # fix the cause, and update it again", svc.Spec.Name)))
		}
	}
	return all
}

// failed reports a failed release from which its stack has not recovered. The leader carries a release out, so its user
// may have disconnected before it failed.
func failed(s *store.Snapshot, r *object.Release) problems.Problem {
	hint := fmt.Sprintf("skep stack history %s  # fix the cause, and deploy again", r.Stack)
	isRollback := r.Origin != 0
	if previous := release.Previous(s.History(r.Stack), release.State{}); previous != nil && !isRollback {
		hint = fmt.Sprintf("skep stack rollback %s  # to release %d; or fix the cause, and deploy again", r.Stack, previous.Number)
	}
	details := strings.Split(r.Error, "\n")
	return problems.New(problems.ReleaseFailed, r.Stack, r.Number).WithSince(r.Ended).
		WithDetails(details[:min(len(details), problems.MaxReasons)]...).WithHint(hint)
}

// incomplete reports what a release lacks. A deploy with --atomic=false says that, and still exits with 0.
func incomplete(r *object.Release) problems.Problem {
	return problems.New(problems.ReleaseIncomplete, r.Stack, r.Number).WithSince(r.Ended).
		WithDetails(r.Withheld[:min(len(r.Withheld), problems.MaxReasons)]...).
		WithHint(fmt.Sprintf("skep stack diff %s  # run in the project's directory to see what to do; then deploy again", r.Stack))
}

// formerUses reports the services that a stack's deploy has left with a former version of its secret or
// config, because they are outside of the stack.
func formerUses(s *store.Snapshot) (all []problems.Problem) {
	for svc := range s.Services.All() {
		c := svc.Spec.TaskTemplate.ContainerSpec
		if c == nil || svc.PendingDelete {
			continue
		}
		add := func(kind string, used, current swarm.Annotations) {
			if stack := current.Labels[labelspec.Stack]; stack != "" && stack != svc.Spec.Labels[labelspec.Stack] {
				all = append(all, problems.New(problems.FormerVersion, svc.Spec.Name, kind, current.Name, stack).WithPart(kind+" "+current.Name).
					WithDetails("that version is now called "+used.Name).
					WithHint(fmt.Sprintf("skep %s update %s  # updates all services that use it to the current version", kind, api.ShellWord(current.Name))))
			}
		}
		for _, ref := range c.Secrets {
			if used, current, ok := versions(s.Secrets, ref.SecretID, func(o *object.Secret) swarm.Annotations { return o.Spec.Annotations }); ok {
				add("secret", used, current)
			}
		}
		for _, ref := range c.Configs {
			if used, current, ok := versions(s.Configs, ref.ConfigID, func(o *object.Config) swarm.Annotations { return o.Spec.Annotations }); ok {
				add("config", used, current)
			}
		}
	}
	return all
}

// versions returns the names of a former version and of the object that has taken its place.
func versions[O object.Object](t *store.Table[O], id string, names func(O) swarm.Annotations) (used, current swarm.Annotations, ok bool) {
	o, ok := t.Get(id)
	if !ok || labelspec.FormerOf(names(o)) == "" {
		return used, current, false
	}
	for successor := range t.By(store.ByName, labelspec.FormerOf(names(o))) {
		return names(o), names(successor), true
	}
	return used, current, false
}
