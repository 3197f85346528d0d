package treesync

import (
	"context"
	"errors"
	"fmt"

	"skep/exec/fstree"
)

// ErrChanged is wrapped by the error for a source that has changed in a round that is not live.
var ErrChanged = errors.New("changed while it was copied")

// ReplicaOptions describe a round.
type ReplicaOptions struct {
	// Source identifies the tree whose stamps the manifest has.
	Source string
	// Live says that the source changes meanwhile.
	Live bool
	// Reserve is that of Room.
	Reserve int64
	// Keep, if set, has a journaled round keep the copy's state as an earlier one.
	Keep *Keeping
	// Only, if set, is the part of the tree that the source lists. Such a round has no manifest.
	Only *fstree.Selection
	// Review, if set, sees the step for each entry before the next is listed, and may choose another. local is the
	// copy's entry at that path, or nil.
	Review func(kind Kind, e, local *fstree.Entry) (Kind, error)

	// state is that of the mirror that the source shows, if it is one.
	state state
}

// Keeping says how a round weighs earlier states against the room on the disk.
type Keeping struct {
	// GiveWay is that of [ReplicaRoom].
	GiveWay func(free int64) bool
	// Needed is called before the state is saved, and reports whether the round must fail if that cannot be
	// done. Otherwise it goes on, and the copy loses all of its earlier states.
	Needed func(before, after Contents) (bool, error)
}

// Round is one update of a copy: Plan, then InPlace, Journaled or Apply, then Close. Its lists are on disk.
type Round struct {
	ReplicaOptions
	Estimate
	Totals
	Room ReplicaRoom

	dir ReplicaDir
	// steps is the plan. done has the source's entries as they were copied, flagged if settled.
	steps, done *RecordFile
	// touched has the paths that the round changes, if it keeps an earlier state. Each has the copy's entry, as
	// an Update if that is changed in place, and else as a Remove. One that the copy lacks is a Create.
	touched *RecordFile
	closers []func()
}

// Fetch carries out a step of the kind Create or Update: it puts the entry as it is now, and its
// content, into the sink. It returns that first record, or nil if the file has vanished.
type Fetch func(step *Record, to Sink) (*Record, error)

// Begin begins a round. A copy that can have a journal must have been recovered.
func (d ReplicaDir) Begin(o ReplicaOptions) (*Round, error) {
	r := &Round{ReplicaOptions: o, dir: d, Room: ReplicaRoom{Dir: d.State(), Reserve: o.Reserve}}
	if o.Keep != nil {
		r.Room.GiveWay = o.Keep.GiveWay
	}
	return r, d.prepare()
}

// Close ends a round, and discards what it has not committed.
func (r *Round) Close() {
	for _, closeOne := range r.closers {
		closeOne()
	}
	_ = removeAll(r.dir.scratch("")) // The next round tries again.
}

func (r *Round) create(name string) (*RecordFile, error) {
	file, err := CreateRecordFile(r.dir.scratch(name), r.Room.Spend)
	if err == nil {
		r.closers = append(r.closers, file.Close)
	}
	return file, err
}

// Plan compares the copy with the entries of the source, which next returns in records of the kind Listed until io.EOF.
func (r *Round) Plan(ctx context.Context, next func() (*Record, error)) error {
	tree, err := fstree.OpenRoot(string(r.dir))
	if err != nil {
		return err
	}
	defer tree.Close()
	if r.steps, err = r.create("steps"); err != nil {
		return err
	}
	if r.Keep != nil {
		if r.touched, err = r.create("touched"); err != nil {
			return err
		}
	}
	p := &planner{steps: r.steps, touched: r.touched, manifest: r.openManifest(), walker: tree.WalkOnly(r.Only), review: r.Review}
	if err = p.run(ctx, next); err != nil {
		return err
	}
	r.Estimate = p.Estimate
	if r.Keep != nil {
		return errors.Join(r.touched.End(), r.steps.End())
	}
	return r.steps.End()
}

// CheckRoom fails unless the new files fit, with their data that many times.
func (r *Round) CheckRoom(times int64) error { return r.checkRoom(times, 0) }

// checkRoom is CheckRoom if some of the new files are placeholders.
func (r *Round) checkRoom(times, placeholders int64) error {
	if err := r.Room.Check(times*r.Growth + (r.Created-placeholders)*entryCost + placeholders*placeholderCost); err != nil {
		return err
	}
	return r.Room.checkFiles(r.Created)
}

// Steps returns a reader of the plan, which another goroutine may use.
func (r *Round) Steps() *RecordReader { return r.steps.Read() }

// execute puts all changes into a sink.
func (r *Round) execute(ctx context.Context, fetch Fetch, to Sink) (err error) {
	if r.done, err = r.create("done"); err != nil {
		return err
	}
	err = EachRecord(r.Steps().Next, func(step *Record) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		done, stepErr := r.step(step, fetch, to)
		if stepErr != nil || done.Kind == KindRemove {
			return stepErr
		}
		r.Add(done.Entry)
		bare := *done.Entry
		bare.Xattrs, bare.Target = nil, ""
		return r.done.Put(&Record{Kind: KindKeep, Entry: &bare, Flag: done.Flag})
	})
	if err != nil {
		return err
	}
	return r.done.End()
}

func (r *Round) step(step *Record, fetch Fetch, to Sink) (*Record, error) {
	if step.Kind == KindKeep {
		step.Flag = true
		return step, nil
	}
	if step.Kind == KindRemove || step.Kind == KindLink {
		return step, to.Put(step)
	}
	done, err := fetch(step, to)
	switch {
	case err != nil:
		return nil, err
	case !r.Live && (done == nil || done.Entry.Stamp != step.Entry.Stamp):
		return nil, fmt.Errorf("%.300q %w", "/"+step.Entry.Path, ErrChanged)
	case done != nil:
		return done, nil
	case !step.Entry.IsDir(): // A directory stays, for the steps within it.
		step.Kind = KindRemove
	}
	return step, to.Put(step)
}
