package stackapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// retryPause is the time after which the work for a release begins again if it has ended with an error.
const retryPause = time.Second

// errOver ends the work for a release that has been superseded or removed.
var errOver = errors.New("the release is over")

// worker is the goroutine that works for one stack.
type worker struct {
	release *object.Release
	stop    context.CancelFunc
	done    chan struct{}
}

// CarryOut takes the last release of each stack to its outcome, and takes back those that are to go
// back when they fail. It returns when ctx ends.
func (a *API) CarryOut(ctx context.Context, s store.Proposer) error {
	workers := map[string]*worker{}
	var all sync.WaitGroup
	defer all.Wait()
	ended := make(chan struct{}, 1)
	var after uint64
	for isDue := true; ; {
		ch := s.Since(after)
		after = ch.Snapshot.Index
		if isDue || ch.All || slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return k.Kind == object.KindRelease }) {
			for _, r := range unattended(ch.Snapshot, workers) {
				workCtx, stop := context.WithCancel(ctx)
				w := &worker{release: r, stop: stop, done: make(chan struct{})}
				workers[r.Stack] = w
				all.Go(func() {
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
			isDue = false
		case <-ended:
			isDue = true
		}
	}
}

// unattended stops the workers whose releases are over, and returns the releases that need one. A stack's
// next worker begins when its last has ended, so that their requests do not mix.
func unattended(s *store.Snapshot, workers map[string]*worker) (due []*object.Release) {
	for stack, w := range workers {
		select {
		case <-w.done:
			delete(workers, stack)
		default:
			if present(s, w.release) == nil {
				w.stop()
			}
		}
	}
	for r := range s.Releases.All() {
		hasWork := r.Outcome == object.Deploying || r.Outcome == object.Failed && r.Atomic
		if hasWork && workers[r.Stack] == nil && present(s, r) != nil {
			due = append(due, r)
		}
	}
	return due
}

// present returns the stored form of a release if that is the last of its stack, and else nil. A stack
// that was removed and made again has other releases of the same numbers.
func present(s *store.Snapshot, r *object.Release) *object.Release {
	if last := s.LastRelease(r.Stack); last != nil && last.ID == r.ID && last.CreatedAt.Equal(r.CreatedAt) {
		return last
	}
	return nil
}

func (a *API) work(ctx context.Context, s store.Proposer, r *object.Release) {
	var err error
	if r.Outcome == object.Deploying {
		err = a.run(ctx, s, object.Copy(r))
	} else {
		err = a.takeBack(ctx, s, r)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errOver) {
		a.State.Logger.WarnContext(ctx, "interrupted a release", "stack", r.Stack, "release", r.Number, "err", err)
		_ = pace.Pause(ctx, retryPause) // the loop notices the end of ctx
	}
}

// asAuthor returns the context for the requests of a release. With restricted, the role is an operator's at most.
func asAuthor(ctx context.Context, r *object.Release, restricted bool) context.Context {
	role, _ := admin.ParseRole(r.Role) // an unknown role has no rights
	if restricted {
		role = min(role, admin.Operator)
	}
	return admin.WithPrincipal(ctx, admin.Principal{Name: r.By, Transport: "release", Detail: r.ID, Role: role})
}

func (a *API) run(ctx context.Context, s store.Proposer, r *object.Release) error {
	self, err := a.client()
	if err != nil {
		return err
	}
	runner := release.Runner{
		Look: func(context.Context) (release.State, error) {
			snap := s.Snapshot()
			if stored := present(snap, r); stored != nil { // a repeated deploy may ask for it
				r.AtOnce = stored.AtOnce
			}
			return swarmstate.Stack(snap, r.Stack), nil
		},
		Send: func(ctx context.Context, step *object.ReleaseStep, now release.State) error {
			if present(s.Snapshot(), r) == nil {
				return errOver
			}
			// An admin's rollback must not give an admin's rights to a spec that was written without them.
			isRollback := r.Origin != 0
			ctx = asAuthor(release.Sending(ctx, r, step), r, step.Restricted && isRollback)
			_, err := release.Send(ctx, self, step, now) // the plan has had the warnings
			return err
		},
		Save: func(ctx context.Context, r *object.Release) error {
			return change(ctx, s, r, func(stored *object.Release) {
				stored.Steps, stored.Begun = object.Copy(r.Steps), r.Begun
				stored.Outcome, stored.Error, stored.Ended = r.Outcome, r.Error, r.Ended
				mayNeedRollback := r.Outcome == object.Deploying || r.Outcome == object.Failed
				stored.Atomic = stored.Atomic && mayNeedRollback
			})
		},
	}
	return runner.Run(ctx, r)
}

// takeBack rolls a stack back after its release has failed, or notes why that is not possible.
func (a *API) takeBack(ctx context.Context, s store.Proposer, r *object.Release) error {
	_, err := a.rollBack(asAuthor(ctx, r, false), r.Stack, api.RollbackRequest{From: r.Number})
	if err == nil || ctx.Err() != nil || errdefs.IsUnavailable(err) {
		return err
	}
	return change(ctx, s, r, func(stored *object.Release) {
		stored.Atomic = false
		stored.Error += "\nIt is not rolled back: " + err.Error()
	})
}

// change lets f change the stored form of a release.
func change(ctx context.Context, s store.Proposer, r *object.Release, f func(stored *object.Release)) error {
	for {
		snap := s.Snapshot()
		stored := object.Copy(present(snap, r))
		if stored == nil {
			return errOver
		}
		f(stored)
		tx := store.Begin(snap)
		tx.Update(stored)
		if _, err := s.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}
