package stackstate

import (
	"skep/admin/problems"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
)

// FailedReleases returns the failed deploys that "skep status" reports. A release, which is one deploy of a stack, is
// reported if it is the stack's last, has failed, and the stack has not recovered since (see [release.Lingers]). Each
// comes with the release that a rollback would return to.
func FailedReleases(s *store.Snapshot) (all []problems.FailedRelease) {
	for r := range s.Releases.All() {
		if r.Outcome != object.Failed || s.LastRelease(r.Stack) != r || !release.Lingers(r, Stack(s, r.Stack)) {
			continue
		}
		failed := problems.FailedRelease{Release: r}
		if previous := release.Previous(s.History(r.Stack), release.State{}); previous != nil {
			failed.Previous = previous.Number
		}
		all = append(all, failed)
	}
	return all
}

// IncompleteReleases returns the last releases that have succeeded without all that they were to bring.
func IncompleteReleases(s *store.Snapshot) (all []*object.Release) {
	for r := range s.Releases.All() {
		if r.Outcome == object.Succeeded && len(r.Withheld) > 0 && s.LastRelease(r.Stack) == r {
			all = append(all, r)
		}
	}
	return all
}
