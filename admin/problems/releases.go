package problems

import (
	"fmt"
	"strings"

	"skep/store/object"
)

// FailedRelease is a failed release, which is one deploy or rollback of a stack. It is the stack's last release, and
// the stack has neither recovered nor been changed since.
type FailedRelease struct {
	*object.Release
	// Previous is the release that a rollback returns to, or 0.
	Previous uint64
}

// failedReleases reports the failed releases. The leader carries a release out, so its user may have disconnected
// before it failed.
func failedReleases(f Facts) (all []Problem) {
	if f.Stale {
		return nil
	}
	for _, r := range f.FailedReleases {
		hint := fmt.Sprintf("skep stack history %s  # fix the cause, and deploy again", r.Stack)
		isRollback := r.Origin != 0
		if r.Previous != 0 && !isRollback {
			hint = fmt.Sprintf("skep stack rollback %s  # to release %d; or fix the cause, and deploy again", r.Stack, r.Previous)
		}
		details := strings.Split(r.Error, "\n")
		all = append(all, New(ReleaseFailed, r.Stack, r.Number).WithSince(r.Ended).WithDetails(details[:min(len(details), maxReasons)]...).WithHint(hint))
	}
	return all
}

// incompleteReleases reports what the last releases lack. A deploy without --atomic says that, and still exits with 0.
func incompleteReleases(f Facts) (all []Problem) {
	for _, r := range f.IncompleteReleases {
		all = append(all, New(ReleaseIncomplete, r.Stack, r.Number).
			WithSince(r.Ended).
			WithDetails(r.Withheld[:min(len(r.Withheld), maxReasons)]...).
			WithHint(fmt.Sprintf("skep stack diff %s  # run in the project's directory to see what to do; then deploy again", r.Stack)))
	}
	return all
}
