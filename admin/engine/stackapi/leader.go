package stackapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"skep/admin"
	"skep/admin/engine/stackstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// A deploy must finish even if its client disconnects or the leader changes. The API therefore only stores a release,
// and the loop in this file runs it on the leader, with one goroutine for each stack. Progress is saved in the release,
// so the next leader continues where this one has stopped.

// retryPause is the delay before a worker that has failed is started again.
const retryPause = time.Second

// errSuperseded stops a worker whose release has been superseded, changed or removed.
var errSuperseded = errors.New("the release was superseded or removed")

// worker is the goroutine that runs, watches or rolls back the last release of one stack.
type worker struct {
	release *object.Release
	stop    context.CancelFunc
	done    chan struct{}
}

// CarryOut runs the last release of each stack until it has an outcome, watches it for a while after a success, and
// rolls it back after a failure. It also keeps track of which nodes have the paths of bind mounts. It returns when ctx is
// done.
func (a *API) CarryOut(ctx context.Context, s store.Proposer) error {
	workers := map[string]*worker{}
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { a.locatePaths(ctx, s) })
	ended := make(chan struct{}, 1)
	var after uint64
	// The releases are scanned at the start, after a worker has ended, and whenever one of them has changed.
	for mustScan := true; ; {
		ch := s.Since(after)
		after = ch.Snapshot.Index
		releasesChanged := ch.All || slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return k.Kind == object.KindRelease })
		if mustScan || releasesChanged {
			for _, r := range reconcileWorkers(ch.Snapshot, workers) {
				workCtx, stop := context.WithCancel(ctx)
				w := &worker{release: r, stop: stop, done: make(chan struct{})}
				workers[r.Stack] = w
				running.Go(func() {
					defer pace.Signal(ended)
					defer close(w.done)
					defer stop()
					a.work(workCtx, s, r)
				})
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ch.Changed:
			mustScan = false
		case <-ended:
			mustScan = true
		}
	}
}

// reconcileWorkers forgets the workers that have ended, stops those whose releases were superseded or removed, and
// returns the releases that need a new worker. A stack gets one only after its previous worker has ended, so that the
// requests of two releases do not interleave.
func reconcileWorkers(s *store.Snapshot, workers map[string]*worker) (due []*object.Release) {
	for stack, w := range workers {
		select {
		case <-w.done:
			delete(workers, stack)
		default:
			if currentVersion(s, w.release) == nil {
				w.stop()
			}
		}
	}
	for r := range s.Releases.All() {
		hasWork := r.Outcome == object.Deploying || r.Atomic && r.Outcome != object.Superseded
		needsWorker := hasWork && workers[r.Stack] == nil
		if needsWorker && currentVersion(s, r) != nil {
			due = append(due, r)
		}
	}
	return due
}

// currentVersion returns r as it is stored now, or nil if r is no longer the last release of its stack. It also
// compares the time of creation, because a stack that was removed and deployed again reuses the IDs of releases.
func currentVersion(s *store.Snapshot, r *object.Release) *object.Release {
	last := s.LastRelease(r.Stack)
	isSameRelease := last != nil && last.ID == r.ID && last.CreatedAt.Equal(r.CreatedAt)
	if isSameRelease {
		return last
	}
	return nil
}

// work is the body of a worker. After an error it pauses and returns, and [API.CarryOut] starts another worker.
func (a *API) work(ctx context.Context, s store.Proposer, r *object.Release) {
	var err error
	switch r.Outcome {
	case object.Deploying:
		err = a.run(ctx, s, object.Copy(r))
	case object.Succeeded:
		err = a.watch(ctx, s, r)
	default:
		err = a.undo(ctx, s, r)
	}
	wasStopped := ctx.Err() != nil || errors.Is(err, errSuperseded)
	if err != nil && !wasStopped {
		a.State.Logger.WarnContext(ctx, "release interrupted by an error; retrying", "stack", r.Stack, "release", r.Number, "err", err)
		_ = pace.Pause(ctx, retryPause) // the loop notices the end of ctx
	}
}

// asAuthor returns a context in which requests have the name and role of the user who made the release.
// With restricted, the role is lowered to that of an operator.
func asAuthor(ctx context.Context, r *object.Release, restricted bool) context.Context {
	role, _ := admin.ParseRole(r.Role) // an unknown role has no rights
	if restricted {
		role = min(role, admin.Operator)
	}
	return admin.WithPrincipal(ctx, admin.Principal{Name: r.By, Transport: "release", Detail: r.ID, Role: role})
}

// run runs a release, and saves its progress in the store. It modifies r.
func (a *API) run(ctx context.Context, s store.Proposer, r *object.Release) error {
	// The specs of the stored release can change while it runs: through "secret update", or when further requests are
	// added to a recorded release. saved is compared with the stored release to detect that. This worker then exits,
	// and the next one reads the new specs.
	saved := object.Copy(r)
	dataStores := a.updatedDataStores(ctx, s.Snapshot(), r)
	var rechecked time.Time
	runner := release.Runner{
		Look: func(context.Context) (release.State, error) {
			snap := s.Snapshot()
			if stored := currentVersion(snap, r); stored != nil { // a repeated deploy may have set AtOnce meanwhile
				r.AtOnce = stored.AtOnce
			}
			if time.Since(rechecked) >= recheckInterval {
				a.recheckRoutes(ctx, snap, r)
				rechecked = time.Now()
			}
			state := stackstate.Stack(snap, r.Stack)
			state.DataStores = dataStores
			return state, nil
		},
		Send: func(ctx context.Context, step *object.ReleaseStep, now release.State) error {
			if !release.Repeats(currentVersion(s.Snapshot(), r), saved) {
				return errSuperseded
			}
			// An admin's rollback must not give an admin's rights to a spec that was written without them.
			return a.send(asAuthor(ctx, r, step.Restricted && r.IsRollback()), r, step, now)
		},
		Save: func(ctx context.Context, r *object.Release) error {
			before := saved
			saved = object.Copy(r)
			var unapplied unappliedChanges
			if r.Outcome != object.Deploying {
				unapplied = a.findUnappliedChanges(ctx, s.Snapshot(), r)
			}
			return updateRelease(ctx, s, before, func(stored *object.Release) {
				unapplied.addTo(stored)
				stored.Steps = object.Copy(r.Steps)
				stored.Begun = r.Begun
				stored.Since = r.Since
				stored.Outcome, stored.Error, stored.Ended = r.Outcome, r.Error, r.Ended
				if r.IsRecorded() && !r.IsRollback() && r.Outcome == object.Succeeded {
					stored.Atomic = true // until now, the failure actions of its services were in charge
				}
				stored.Warnings = slices.Concat(stored.Warnings, r.Warnings[len(before.Warnings):]) // only those added since the last save
			})
		},
	}
	return runner.Run(ctx, r)
}

// updateRelease applies f to the stored form of a release, and repeats that after a conflicting write. It returns
// errSuperseded if the release is no longer the last of its stack, or has other specs than r.
func updateRelease(ctx context.Context, s store.Proposer, r *object.Release, f func(stored *object.Release)) error {
	for {
		snap := s.Snapshot()
		stored := object.Copy(currentVersion(snap, r))
		if !release.Repeats(stored, r) {
			return errSuperseded
		}
		f(stored)
		object.Lower(stored, snap.Cluster().Level())
		tx := store.Begin(snap)
		tx.Update(stored)
		if _, err := s.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}
