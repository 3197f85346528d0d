package treesync

import (
	"errors"
	"time"

	"skep/exec/fstree"
	"skep/exec/writes"
)

const (
	// manyFiles is the number from which a tree takes too long to walk in a freeze.
	manyFiles = 2000
	// maxWatches is how many walks of one snapshot are watched. The first may take so long that its watch overflows.
	maxWatches = 2
)

// errLinks ends a pass over a part of the tree, which cannot know all names of a file.
var errLinks = errors.New("files with hard links are changing")

// scope decides how much of the tree a pass looks at. The first pass of a snapshot walks all of it. If it has many
// files, that walk sets a watch, and the other passes visit only the paths that the watch names.
type scope struct {
	// entries is the number that the last walk has passed.
	entries int
	watch   *writes.Watch
	// began is when the watch did, and narrowed says that a pass has used it.
	began    time.Time
	narrowed bool
	// settled has the stamps that those passes can trust.
	settled map[string]fstree.Stamp
	// watches counts those of this snapshot, and unwatched says why the last has ended early.
	watches   int
	unwatched error
}

// next returns the part for the next pass, or nil for all.
func (s *scope) next(dir string, live bool) *fstree.Selection {
	if s.watch != nil {
		changed, err := s.watch.Changed()
		if s.narrowed = err == nil; s.narrowed {
			return changed
		}
		if s.endWatch(err); errors.Is(err, writes.ErrManyDirs) {
			s.giveUp(err)
		}
	}
	if live && s.wantsWatch() {
		s.watches++
		s.began, s.narrowed, s.settled = time.Now(), false, map[string]fstree.Stamp{}
		s.watch, s.unwatched = writes.NewWatch(dir)
	}
	s.entries = 0
	return nil
}

func (s *scope) wantsWatch() bool { return s.entries >= manyFiles && s.watches < maxWatches }

// willNarrow reports whether the last pass was a walk that later ones will do without.
func (s *scope) willNarrow() bool {
	if s.watch != nil {
		return !s.narrowed
	}
	return s.wantsWatch()
}

// passes is called for each entry of a walk, before a directory is listed.
func (s *scope) passes(e *fstree.Entry) {
	s.entries++
	if listed := e.IsDir() && !e.Mount; listed && s.watch != nil {
		s.watch.Add(e.Path)
	}
}

// walked is called when the sync of a walk has been applied.
func (s *scope) walked(r *Sync) error {
	if s.watch == nil {
		return nil
	}
	return s.watch.AddOpenFiles(func(visit func(*fstree.Entry)) error {
		return EachRecord(r.Steps().Next, func(step *Record) error {
			visit(step.Entry)
			return nil
		})
	})
}

// giveUp has the rest of this snapshot walk the tree.
func (s *scope) giveUp(why error) {
	s.endWatch(why)
	s.watches = maxWatches
}

func (s *scope) endWatch(why error) {
	if s.watch != nil {
		s.watch.Close()
	}
	s.watch, s.settled, s.unwatched = nil, nil, why
}

// close makes the next pass a first one.
func (s *scope) close() {
	s.endWatch(nil)
	s.watches = 0
}
