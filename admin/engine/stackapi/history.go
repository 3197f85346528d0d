package stackapi

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/stackplan"
	"skep/admin/engine/stackstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
)

// longestWait limits how long a request waits for a change of the releases.
const longestWait = 20 * time.Second

// showHistory replies with the releases of a stack, which are its stored deploys and rollbacks. A client follows a
// release by long polling: it passes the version of the last reply as the parameter after, and the request then waits
// for a change.
func (a *API) showHistory(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	if text := httpapi.Param(r, "after"); text != "" {
		after, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return httpapi.Invalid("parameter after: %.40q is not a version number", text)
		}
		hasChanged := func(s *store.Snapshot) bool { return versionOf(s.History(name)) != after }
		if _, err = a.State.Await(r.Context(), longestWait, hasChanged); err != nil {
			return err
		}
	}
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	releases := s.History(name)
	history := api.History{Releases: []api.Release{}, Version: versionOf(releases)}
	now := stackstate.Stack(s, name)
	for _, each := range releases {
		history.Releases = append(history.Releases, release.View(each))
	}
	// On request, say for each release whether a rollback to it would fail because an image is gone.
	if httpapi.Flag(r, "images") {
		var lookups sync.WaitGroup
		for i, each := range releases {
			lookups.Go(func() { history.Releases[i].Lost = a.whyImageMissing(r.Context(), s, release.Whole(each, releases)) })
		}
		lookups.Wait()
	}
	if previous, doubt := release.RollbackTarget(now); previous != nil && doubt == "" {
		history.Previous = previous.Number
	}
	if len(releases) > 0 {
		history.Since = release.ByHand(releases[len(releases)-1], now)
		release.AddWaits(&history.Releases[len(releases)-1], releases[len(releases)-1], now)
	}
	if failed := release.RolledBack(releases); failed != nil {
		history.RolledBack = failed.Number
	}
	return httpapi.WriteJSON(w, http.StatusOK, history)
}

// whyImageMissing checks that the images of a release are still available for a rollback. It returns the error for one
// that is not, or "". It modifies the steps of r.
func (a *API) whyImageMissing(ctx context.Context, s *store.Snapshot, r *object.Release) string {
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Spec != nil {
			step.Auth = loginFor(s, step)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // a registry may not respond
	defer cancel()
	plan := stackplan.CheckedPlan{State: s}
	plan.Release = r
	if err := a.Plans.FindImages(ctx, plan); err != nil {
		return err.Error()
	}
	return ""
}

// versionOf returns the highest version among releases, which grows whenever one of them is stored or changed.
func versionOf(releases []*object.Release) (version uint64) {
	for _, r := range releases {
		version = max(version, r.Version.Index)
	}
	return version
}
