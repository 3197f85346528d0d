package problems

import (
	"fmt"
	"strings"

	"skep/store/object"
)

// FailedRelease is the last release of a stack, which has failed and has not been seen to.
type FailedRelease struct {
	*object.Release
	// Previous is the release that a rollback returns to, or 0.
	Previous uint64
}

// failedReleases reports a deploy that nobody may have waited for.
func failedReleases(f Facts) (all []Problem) {
	if f.Stale {
		return nil
	}
	for _, r := range f.FailedReleases {
		hint := fmt.Sprintf("skep stack history %s  # mend the cause, and deploy again", r.Stack)
		if r.Previous != 0 && r.Origin == 0 {
			hint = fmt.Sprintf("skep stack rollback %s  # to release %d; or mend the cause, and deploy again", r.Stack, r.Previous)
		}
		details := strings.Split(r.Error, "\n")
		all = append(all, New(ReleaseFailed, r.Stack, r.Number).WithSince(r.Ended).WithDetails(details[:min(len(details), maxReasons)]...).WithHint(hint))
	}
	return all
}
