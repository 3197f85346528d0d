package treesync

import (
	"errors"
	"time"

	"skep/exec/fstree"
	"skep/exec/writes"
)

const (
	// largeSize is the size from which a mirror follows the writes to a file, and busySize that for a file that changes.
	// Smaller ones are compared. Only a large file starts the tracer.
	largeSize, busySize = 8 << 20, 512 << 10
	// traceAgain is how long a mirror does without a tracer that could not be started.
	traceAgain = time.Minute
	// maxMisses is how often a write may turn out to be unreported before reports are no longer used.
	maxMisses = 2
)

// largeFiles is what a mirror remembers of its large files.
type largeFiles struct {
	dir    string
	byPath map[string]*largeFile
	// next is the number of the snapshot that the passes work towards.
	next int
	// audited is when the audits last got their shares.
	audited time.Time

	tracers *writes.Tracers
	tracer  *writes.Tracer
	// untraced says why changed files are compared as a whole.
	untraced error
	tried    time.Time
	misses   int
	// untold is set from a miss until [Mirror.TakeMiss].
	untold bool
}

// largeFile is one of them.
type largeFile struct {
	// trace follows the original, and is nil without a tracer. stamp and size are those of the last pass.
	trace *writes.File
	stamp fstree.Stamp
	size  int64
	// owed was taken from trace by a pass that has not finished the file.
	owed  writes.Changes
	audit audit
	// stamped says that the stamp can be trusted.
	stamped bool
	// stampedSince is the [View.IdleSince] of the first snapshot that has had the stamp, and zero if the last has not.
	stampedSince time.Time
	// busy says that the file will probably change again.
	busy bool
	seen time.Time
	// seenOpen is when a process last had it open for writing.
	seenOpen time.Time

	// changed is what the passes since the last snapshot have changed in the mirror, and checked what they have audited.
	changed, checked fstree.Heap
	past             past
}

// check begins a pass.
func (l *largeFiles) check() {
	if l.tracer != nil {
		l.untraced = l.tracer.Check()
	}
}

// see takes note of a step of the plan of the pass that began at a time.
func (l *largeFiles) see(kind Kind, e *fstree.Entry, began time.Time, live bool) {
	switch {
	case kind == KindCreate || kind == KindLink:
		l.forget(e.Path)
	case kind == KindKeep && (e.Size >= largeSize || l.byPath[e.Path] != nil):
		// It is followed before its first change, or that would cost a comparison, perhaps in a freeze.
		f := l.of(e, began, live)
		if f.stamped = true; f.trace != nil {
			f.trace.Known(began)
		}
	}
}

// of returns what is remembered of a file, or nil if it is too small for that.
func (l *largeFiles) of(e *fstree.Entry, began time.Time, live bool) *largeFile {
	f := l.byPath[e.Path]
	if f == nil {
		if e.Size < busySize {
			return nil
		}
		f = &largeFile{past: past{since: l.next}}
		l.byPath[e.Path] = f
	}
	if live && e.Size >= largeSize {
		l.startTracing() // It takes too long for a freeze.
	}
	if f.stamp.Inode != e.Stamp.Inode {
		f.unfollow()
		f.stamp = e.Stamp
	}
	if f.trace == nil && l.tracer != nil {
		f.trace = l.tracer.Follow(e.Stamp.Inode)
	}
	f.seen, f.size = began, e.Size
	return f
}

func (l *largeFiles) startTracing() {
	mayTry := l.misses < maxMisses && time.Since(l.tried) >= traceAgain
	if l.tracer == nil && mayTry {
		if l.tracer, l.untraced = l.tracers.Open(l.dir); l.untraced != nil {
			l.tried = time.Now()
		}
	}
}

func (l *largeFiles) stopTracing() {
	for _, f := range l.byPath {
		f.unfollow()
	}
	if l.tracer != nil {
		l.tracers.Release(l.tracer)
		l.tracer = nil
	}
}

// missed has every file compared that the reports were relied on for, also those of other mirrors.
func (l *largeFiles) missed() {
	l.untold = true
	if l.tracer != nil {
		l.tracer.Distrust()
	}
	if l.misses++; l.misses >= maxMisses {
		l.stopTracing()
		l.untraced = errors.New("writes to the volume are no longer traced, since the kernel's trace missed some of them")
	}
}

func (l *largeFiles) lacksStamp(path string) bool {
	f := l.byPath[path]
	return f != nil && !f.stamped
}

// busyBytes returns the size of the files that cannot be skipped by their stamps.
func (l *largeFiles) busyBytes() (bytes int64) {
	for _, f := range l.byPath {
		if !f.stamped {
			bytes += f.size
		}
	}
	return bytes
}

// addDoubted selects the files whose audit awaits its verdict.
func (l *largeFiles) addDoubted(to *fstree.Selection) {
	for path, f := range l.byPath {
		if len(f.audit.doubted) > 0 {
			to.Add(path)
		}
	}
}

func (l *largeFiles) forget(path string) {
	if f := l.byPath[path]; f != nil {
		f.unfollow()
		delete(l.byPath, path)
	}
}

// forgetUnseen ends a walk of the whole tree. It also forgets the smaller files that no longer change.
func (l *largeFiles) forgetUnseen(began time.Time) {
	for path, f := range l.byPath {
		idleAndSmall := f.stamped && f.size < largeSize && began.Sub(time.Unix(f.stamp.Ctime.Sec, 0)) > time.Hour
		if idleAndSmall || !f.seen.Equal(began) {
			l.forget(path)
		}
	}
}

// commit ends a snapshot, and returns its number.
func (l *largeFiles) commit(idleSince time.Time) int {
	for _, f := range l.byPath {
		f.past = f.past.with(change{l.next, f.changed.Take(), f.checked.Take()})
		if !f.stamped {
			f.stampedSince = time.Time{}
		} else if f.stampedSince.IsZero() {
			f.stampedSince = idleSince
		}
	}
	l.next++
	return l.next - 1
}

func (f *largeFile) unfollow() {
	if f.trace != nil {
		f.trace.Close()
		f.trace = nil
	}
}

// chores returns what a pass has to do for the file, whose copy has just been resized. They stay owed until done.
func (f *largeFile) chores(e *fstree.Entry, sizeBefore int64, live bool) (chores, error) {
	news := writes.Changes{Suspect: fstree.Between(0, fstree.End)}
	if f.trace != nil {
		news = f.trace.Take(live)
	}
	all, grown := fstree.Between(0, e.Size), fstree.Between(sizeBefore, e.Size)
	f.changed.Add(min(sizeBefore, e.Size), max(sizeBefore, e.Size))
	f.owed = writes.Changes{
		Written: f.owed.Written.With(news.Written).With(grown), Suspect: f.owed.Suspect.With(news.Suspect), Mapped: f.owed.Mapped || news.Mapped,
	}
	named := f.owed.Written.With(f.owed.Suspect)
	if len(named) > 0 || f.stamp != e.Stamp {
		f.audit.left = e.Size
	}
	f.stamp, f.stamped = e.Stamp, false
	// In a freeze no write is under way, so every report has arrived.
	if f.audit.explain(named.With(news.Pending)); !live && len(f.audit.doubted) > 0 {
		f.audit.doubted = nil
		return chores{}, errMissed
	}
	todo := chores{compare: f.owed.Suspect.Within(all).Without(grown), clean: f.owed.Mapped}
	todo.write = named.Within(all).Without(todo.compare)
	var slice fstree.Ranges
	if live {
		slice = f.audit.slice(e.Size)
	}
	todo.audit, todo.advance = slice.Without(named), slice.Bytes()
	if len(all.Without(named)) == 0 {
		todo.advance = e.Size
	}
	todo.proves = todo.advance >= f.audit.left && len(news.Pending) == 0
	return todo, nil
}

// done follows chores. It reports whether the stamp can be trusted, given whether it is settled.
func (f *largeFile) done(todo chores, settled, live bool) bool {
	if staysDirty := todo.clean && !live; !staysDirty {
		f.owed = writes.Changes{}
	}
	for _, r := range todo.audit {
		f.checked.Add(r.From, r.To)
	}
	f.audit.advance(todo.advance, f.size)
	f.stamped = settled && len(f.audit.doubted) == 0
	return f.stamped
}
