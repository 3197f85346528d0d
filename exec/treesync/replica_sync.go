package treesync

import (
	"context"
	"errors"
	"fmt"

	"skep/exec/fstree"
)

// ErrChanged is wrapped by the error for a source that has changed in a sync that is not live.
var ErrChanged = errors.New("changed while it was copied")

// ReplicaOptions describe a sync.
type ReplicaOptions struct {
	// Source identifies the tree whose stamps the manifest has.
	Source string
	// Live says that the source changes meanwhile.
	Live bool
	// Reserve is that of Room.
	Reserve int64
	// Keep, if set, has a journaled sync keep the copy's state as an earlier one.
	Keep *Keeping
	// Only, if set, is the part of the tree that the source lists. Such a sync has no manifest.
	Only *fstree.Selection
	// Review, if set, sees the step for each entry before the next is listed, and may choose another. local is the
	// copy's entry at that path, or nil.
	Review func(kind Kind, e, local *fstree.Entry) (Kind, error)

	// state is that of the mirror that the source shows, if it is one.
	state state
}

// Keeping says how a sync weighs earlier states against the room on the disk.
type Keeping struct {
	// GiveWay is that of [ReplicaRoom].
	GiveWay func(free int64) bool
	// Needed is called before the state is saved, and reports whether the sync must fail if that cannot be
	// done. Otherwise it goes on, and the copy loses all of its earlier states.
	Needed func(before, after Contents) (bool, error)
}

// Sync is one update of a copy: Plan, then InPlace, Journaled or Apply, then Close. Its lists are on disk.
type Sync struct {
	ReplicaOptions
	Estimate
	Totals
	Room ReplicaRoom

	dir ReplicaDir
	// steps is the plan. done has the source's entries as they were copied, flagged if settled.
	steps, done *RecordFile
	// touched has the paths that the sync changes, if it keeps an earlier state. Each has the copy's entry, as
	// an Update if that is changed in place, and else as a Remove. One that the copy lacks is a Create.
	touched *RecordFile
	closers []func()
}

// Fetch carries out a step of the kind Create or Update: it puts the entry as it is now, and its
// content, into the sink. It returns that first record, or nil if the file has vanished.
type Fetch func(step *Record, to Sink) (*Record, error)

// Begin starts a sync. A copy that can have a journal must have been recovered.
func (d ReplicaDir) Begin(o ReplicaOptions) (*Sync, error) {
	s := &Sync{ReplicaOptions: o, dir: d, Room: ReplicaRoom{Dir: d.State(), Reserve: o.Reserve}}
	if o.Keep != nil {
		s.Room.GiveWay = o.Keep.GiveWay
	}
	return s, d.prepare()
}

// Close ends a sync, and discards what it has not committed.
func (s *Sync) Close() {
	for _, closeOne := range s.closers {
		closeOne()
	}
	_ = removeAll(s.dir.scratch("")) // The next sync tries again.
}

func (s *Sync) create(name string) (*RecordFile, error) {
	file, err := CreateRecordFile(s.dir.scratch(name), s.Room.Spend)
	if err == nil {
		s.closers = append(s.closers, file.Close)
	}
	return file, err
}

// Plan compares the copy with the entries of the source, which next returns in records of the kind Listed until io.EOF.
func (s *Sync) Plan(ctx context.Context, next func() (*Record, error)) error {
	tree, err := fstree.OpenRoot(string(s.dir))
	if err != nil {
		return err
	}
	defer tree.Close()
	if s.steps, err = s.create("steps"); err != nil {
		return err
	}
	if s.Keep != nil {
		if s.touched, err = s.create("touched"); err != nil {
			return err
		}
	}
	p := &planner{steps: s.steps, touched: s.touched, manifest: s.openManifest(), walker: tree.WalkOnly(s.Only), review: s.Review}
	if err = p.run(ctx, next); err != nil {
		return err
	}
	s.Estimate = p.Estimate
	if s.Keep != nil {
		return errors.Join(s.touched.End(), s.steps.End())
	}
	return s.steps.End()
}

// CheckRoom fails unless the new files fit, with their data that many times.
func (s *Sync) CheckRoom(times int64) error { return s.checkRoom(times, 0) }

// checkRoom is CheckRoom if some of the new files are placeholders.
func (s *Sync) checkRoom(times, placeholders int64) error {
	if err := s.Room.Check(times*s.Growth + (s.Created-placeholders)*entryCost + placeholders*placeholderCost); err != nil {
		return err
	}
	return s.Room.checkFiles(s.Created)
}

// Steps returns a reader of the plan, which another goroutine may use.
func (s *Sync) Steps() *RecordReader { return s.steps.Read() }

// execute puts all changes into a sink.
func (s *Sync) execute(ctx context.Context, fetch Fetch, to Sink) (err error) {
	if s.done, err = s.create("done"); err != nil {
		return err
	}
	err = EachRecord(s.Steps().Next, func(step *Record) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		done, stepErr := s.step(step, fetch, to)
		if stepErr != nil || done.Kind == KindRemove {
			return stepErr
		}
		s.Add(done.Entry)
		bare := *done.Entry
		bare.Xattrs, bare.Target = nil, ""
		return s.done.Put(&Record{Kind: KindKeep, Entry: &bare, Flag: done.Flag})
	})
	if err != nil {
		return err
	}
	return s.done.End()
}

func (s *Sync) step(step *Record, fetch Fetch, to Sink) (*Record, error) {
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
	case !s.Live && (done == nil || done.Entry.Stamp != step.Entry.Stamp):
		return nil, fmt.Errorf("%.300q %w", "/"+step.Entry.Path, ErrChanged)
	case done != nil:
		return done, nil
	case !step.Entry.IsDir(): // A directory stays, for the steps within it.
		step.Kind = KindRemove
	}
	return step, to.Put(step)
}
