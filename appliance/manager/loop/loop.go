// Package loop is the common framework of the manager's control loops: read the state, decide,
// write conditionally, and wait for changes.
//
// A loop's decision is a pure function, a [Plan], from a snapshot, the changed keys
// and the time to [Changes]. [Follow] calls it after each change of the store and at
// the time that the plan returned, and proposes the changes. If an object was changed
// in the meantime, that transaction fails and the plan runs again on the newer state;
// so a plan must depend only on its arguments. A loop may skip intermediate states.
//
// After a conflict the writes get smaller, so that a busy store does not starve a loop.
// Most loops decide per service ([Each]) and there on the slots that changed ([Agenda]).
// A service may change at most 2048 objects before the others have their turn.
package loop

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

// batch is the most objects that one transaction writes: enough to share the
// cost of a commit, few enough that a conflict does not throw much away.
const batch = 512

// UnitLimit is the most objects of a kind that are written for one unit of work at a
// time. It bounds how long one large service holds up the others.
const UnitLimit = 4 * batch

// Changes is what a loop decided to write.
type Changes struct {
	// Create holds new objects. A task without an ID is given one.
	Create []object.Object
	// Update and Delete hold copies with the version they were decided on.
	Update, Delete []object.Object
	// Also are changes made by functions of package store, each in a transaction of
	// its own.
	Also []func(tx *store.Tx)
}

// Empty reports whether there is nothing to write.
func (c *Changes) Empty() bool { return len(c.Create)+len(c.Update)+len(c.Delete)+len(c.Also) == 0 }

// Add appends other to c.
func (c *Changes) Add(other Changes) {
	c.Create = append(c.Create, other.Create...)
	c.Update = append(c.Update, other.Update...)
	c.Delete = append(c.Delete, other.Delete...)
	c.Also = append(c.Also, other.Also...)
}

// split returns the first UnitLimit objects of each kind, and the others. If there are others,
// Also is dropped: it comes after all of them, from a new decision.
func (c *Changes) split() (first, others Changes) {
	n := max(len(c.Create), len(c.Update), len(c.Delete))
	if n <= UnitLimit {
		return *c, others
	}
	part := func(from, size int) Changes {
		return Changes{Create: window(c.Create, from, size), Update: window(c.Update, from, size), Delete: window(c.Delete, from, size)}
	}
	return part(0, UnitLimit), part(UnitLimit, n)
}

// Plan decides on the changes for the snapshot in ch. prev is the snapshot of
// the last decision that was written, nil at first; then ch.All is set. If next
// is not zero, the plan is made again at that time at the latest.
type Plan func(prev *store.Snapshot, ch store.Changes, now time.Time) (c Changes, next time.Time)

// Follow runs plan until ctx ends or the store fails.
func Follow(ctx context.Context, s store.Proposer, plan Plan) error {
	var prev *store.Snapshot
	var after uint64
	for size := batch; ; {
		ch := s.Since(after)
		changes, next := plan(prev, ch, time.Now())
		err := Write(ctx, s, ch.Snapshot, changes, size)
		if errors.Is(err, store.ErrSequence) || (errdefs.IsInvalidArgument(err) && size > 1) {
			// A smaller transaction is less likely to conflict, or to exceed the
			// size of a command.
			size = max(1, size/4)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			continue
		}
		if err != nil {
			return err
		}
		size = batch
		prev, after = ch.Snapshot, ch.Snapshot.Index
		if err := Wait(ctx, ch.Changed, next); err != nil {
			return err
		}
	}
}

// At returns a channel that receives at a time, or never if that is zero.
func At(t time.Time) <-chan time.Time {
	if t.IsZero() {
		return nil
	}
	return time.After(time.Until(t))
}

// Wait returns when changed is signalled or closed, at the time at unless it is zero,
// or, with the error of ctx, when ctx ends.
func Wait(ctx context.Context, changed <-chan struct{}, at time.Time) error {
	due := At(at)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed:
	case <-due:
	}
	return nil
}

// Write proposes the changes in transactions of at most size objects of a kind. Objects
// at the same positions of Create, Update and Delete go together.
func Write(ctx context.Context, s store.Proposer, snap *store.Snapshot, c Changes, size int) error {
	for i, n := 0, max(len(c.Create), len(c.Update), len(c.Delete)); i < n; i += size {
		tx := store.Begin(snap)
		for _, o := range window(c.Update, i, size) {
			tx.Update(o)
		}
		for _, o := range window(c.Create, i, size) {
			if t, ok := o.(*object.Task); ok && t.ID == "" {
				t.ID = ident.NewID()
			}
			tx.Create(o)
		}
		for _, o := range window(c.Delete, i, size) {
			tx.Delete(o)
		}
		if _, err := s.Propose(ctx, tx); err != nil {
			return fmt.Errorf("write changes: %w", err)
		}
	}
	for _, do := range c.Also {
		tx := store.Begin(snap)
		do(tx)
		if _, err := s.Propose(ctx, tx); err != nil {
			return fmt.Errorf("write changes: %w", err)
		}
	}
	return nil
}

func window(list []object.Object, from, size int) []object.Object {
	return list[min(from, len(list)):min(from+size, len(list))]
}

// Earliest returns the earlier of two times; zero means none.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
