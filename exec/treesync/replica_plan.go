package treesync

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// entryCost is the room that is counted for a file beside its data.
const entryCost = 4096

// Totals is the size of a tree.
type Totals struct {
	// Size is the bytes of the regular files, without holes. Files counts all names but those of directories.
	Size, Files int64
}

// Add counts an entry.
func (t *Totals) Add(e *fstree.Entry) {
	if !e.IsDir() {
		t.Files++
	}
	if e.Link == "" {
		t.Size = sum(t.Size, e.Used)
	}
}

// sum does not overflow, whatever sizes a sender claims.
func sum(a, b int64) int64 { return min(a+b, 1<<60) }

// Estimate is what a plan will cost.
type Estimate struct {
	// Work is the bytes to compare or to copy, and Growth the most by which they enlarge the copy.
	Work, Growth int64
	// Created counts new files.
	Created int64
	// Before describes the copy, and After the source. They are set only if the sync keeps an earlier state.
	Before, After Contents
}

// planner merges three sorted lists: the source's entries, the copy's, and the manifest.
type planner struct {
	Estimate

	steps Sink
	// touched is [Sync.touched], or nil.
	touched  *RecordFile
	manifest *manifest
	walker   *fstree.Walker
	// review is [ReplicaOptions.Review].
	review func(kind Kind, e, local *fstree.Entry) (Kind, error)
	// local is the first entry of the copy that has no step yet, or nil after the last.
	local *fstree.Entry
}

// decide returns the step for an entry of the source, given the copy's at its path and what the
// manifest knows. Of several names of a file in the copy, only the first is changed in place.
func decide(e, local *fstree.Entry, known *Record) Kind {
	hasSameType := local != nil && local.Type() == e.Type()
	switch {
	case e.Link != "":
		return KindLink
	case !hasSameType || local.Link != "":
		return KindCreate
	case unchangedSince(known, e, local) && alike(e, local):
		return KindKeep
	}
	return KindUpdate
}

// unchangedSince reports whether the source's entry e and the copy's entry local are both as known has recorded them.
func unchangedSince(known *Record, e, local *fstree.Entry) bool {
	if known == nil {
		return false
	}
	sameSource := known.Entry.Stamp == e.Stamp && known.Entry.Size == e.Size && known.Entry.Mtime == e.Mtime
	sameCopy := known.Local == local.Stamp
	return sameSource && sameCopy
}

func alike(a, b *fstree.Entry) bool {
	// The permissions of a symbolic link cannot be set.
	mode := a.Mode == b.Mode || a.Type() == unix.S_IFLNK && b.Type() == unix.S_IFLNK
	sameOwner := a.UID == b.UID && a.GID == b.GID
	return mode && sameOwner && a.Size == b.Size
}

func (p *planner) run(ctx context.Context, next func() (*Record, error)) error {
	order := listing{seed: maphash.MakeSeed(), shared: map[uint64]bool{}}
	for err := p.advance(); ; {
		var listed *Record
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return err
		}
		if listed, err = next(); errors.Is(err, io.EOF) && len(order.dirs) > 0 {
			return p.removeBefore(nil)
		}
		if err != nil {
			return err
		}
		if !order.accept(listed.Entry) {
			return fmt.Errorf("%w: %.300q is out of order in the list of files to sync", ErrRecordDamaged, listed.Entry.Path)
		}
		err = p.add(listed)
	}
}

func (p *planner) advance() (err error) {
	p.local, err = p.walker.Next()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err == nil && p.local.Mount:
		return fmt.Errorf("%.300q in the copy: %w", p.local.Path, fstree.ErrMount)
	case err == nil && p.touched != nil:
		p.Before.add(p.local)
	}
	return err
}

func (p *planner) touch(kind Kind, e *fstree.Entry) error {
	if p.touched == nil {
		return nil
	}
	return p.touched.Put(&Record{Kind: kind, Entry: e})
}

// removeBefore plans to remove what the copy has before e, or all the rest if e is nil.
func (p *planner) removeBefore(e *fstree.Entry) error {
	for p.local != nil && (e == nil || fstree.Compare(p.local.Path, e.Path) < 0) {
		if err := errors.Join(p.steps.Put(&Record{Kind: KindRemove, Entry: p.local}), p.passLost()); err != nil {
			return err
		}
	}
	return nil
}

// passLost advances past an entry that the copy is to lose, and past all that is in it.
func (p *planner) passLost() error {
	for top := p.local.Path; p.local != nil && fstree.Within(p.local.Path, top); {
		if err := errors.Join(p.touch(KindRemove, p.local), p.advance()); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) add(listed *Record) (err error) {
	e := listed.Entry
	if err := p.removeBefore(e); err != nil {
		return err
	}
	local := p.local
	if local != nil && local.Path != e.Path {
		local = nil
	}
	known := p.manifest.find(e.Path)
	kind := decide(e, local, known)
	if p.review != nil {
		if kind, err = p.review(kind, e, local); err != nil {
			return err
		}
	}
	asLastSyncLeftIt := kind == KindUpdate && known != nil && known.Local == local.Stamp
	p.count(kind, e, local)
	if err := p.steps.Put(&Record{Kind: kind, Entry: e, Flag: listed.Flag && asLastSyncLeftIt}); err != nil {
		return err
	}
	switch {
	case local == nil:
		return p.touch(KindCreate, e)
	case kind == KindKeep:
		return p.advance()
	case kind == KindUpdate:
		return errors.Join(p.touch(KindUpdate, local), p.advance())
	}
	return p.passLost()
}

func (p *planner) count(kind Kind, e, local *fstree.Entry) {
	if p.touched != nil {
		p.After.add(e)
	}
	if kind == KindCreate {
		p.Created++
		p.Work, p.Growth = sum(p.Work, e.Used), sum(p.Growth, e.Used)
	}
	if kind == KindUpdate {
		p.Work, p.Growth = sum(p.Work, e.Used), sum(p.Growth, max(e.Used-local.Used, 0))
	}
}

// listing checks that entries are those of a walk.
type listing struct {
	last string
	dirs []string
	// shared has the hashes of the first names of files with several.
	shared map[uint64]bool
	seed   maphash.Seed
}

func (l *listing) accept(e *fstree.Entry) bool {
	if len(l.dirs) == 0 {
		l.dirs = []string{""}
		return e.Path == ""
	}
	for !fstree.Within(e.Path, l.dirs[len(l.dirs)-1]) {
		l.dirs = l.dirs[:len(l.dirs)-1]
	}
	if parent, _ := fstree.Split(e.Path); parent != l.dirs[len(l.dirs)-1] || fstree.Compare(l.last, e.Path) >= 0 {
		return false
	}
	l.last = e.Path
	switch {
	case e.IsDir():
		l.dirs = append(l.dirs, e.Path)
	case e.Link != "":
		return l.shared[maphash.String(l.seed, e.Link)]
	case e.Shared:
		l.shared[maphash.String(l.seed, e.Path)] = true
	}
	return true
}
