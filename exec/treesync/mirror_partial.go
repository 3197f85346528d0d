package treesync

import (
	"errors"
	"fmt"
	"time"

	"skep/exec/fstree"
	"skep/exec/room"
	"skep/exec/writes"
)

// A mirror that has every file doubles a volume's disk usage, and most files of a volume never change. A backup
// therefore first stores the idle files straight from the volume (idle.go). It then takes its snapshot with a partial
// mirror, which has the content of only the other files. An idle file has a placeholder there: a sparse file with its
// size and metadata. The manifest has the stamp of its original, as for any file, so the frozen pass either finds that
// stamp unchanged, or copies the file.

const (
	// placeholderCost is the disk space that is counted for a placeholder: an inode and a name.
	placeholderCost = 512
	// littleData is how much a pass may copy into the node's reserve.
	littleData = 8 << 20
)

// partial is the state of a partial mirror.
type partial struct {
	// idleSince is the time of [Mirror.LeaveOut].
	idleSince time.Time
	// copied has the inodes of the mirror's files that have their content. Every other regular file is a placeholder, so
	// a file that is missing here is never read as zeros.
	copied map[uint64]bool
}

// NewPartialMirror is [NewMirror] for a mirror that leaves out the content of idle files. It cannot be sent to a copy.
func NewPartialMirror(dir, path string, tracers *writes.Tracers) *Mirror {
	m := NewMirror(dir, path, tracers)
	m.partial = &partial{copied: map[uint64]bool{}}
	return m
}

// LeaveOut makes the next snapshots of a partial mirror leave out the files that have not changed since a time.
func (m *Mirror) LeaveOut(idleSince time.Time) { m.partial.idleSince = idleSince }

// reset deletes the files of an earlier process, whose placeholders cannot be told from copies.
func (pt *partial) reset(dir ReplicaDir) error {
	if pt == nil {
		return nil
	}
	clear(pt.copied)
	return errors.Join(removeAll(dir.State()), removeAll(string(dir)))
}

// reserve returns the [ReplicaRoom.Reserve] for a mirror's lists and placeholders. A nearly full disk needs its backups
// most, so a partial mirror may use the node's reserve for those, down to where the disk counts as full.
func (pt *partial) reserve(dir string) int64 {
	if pt == nil {
		return 0
	}
	space, _ := room.Measure(dir) // The check that follows reports a failure.
	return space.Floor()
}

// isPlaceholder reports whether an entry of the mirror is one. local may be nil.
func (pt *partial) isPlaceholder(local *fstree.Entry) bool {
	return pt != nil && local != nil && local.IsRegular() && !pt.copied[local.Stamp.Inode]
}

// leavesOut reports whether the pass gives a file a placeholder. That needs the file's stamp in the manifest, which only
// a walk of the whole tree writes, and its pages written out, for which a freeze has no time.
func (p *pass) leavesOut(e *fstree.Entry) bool {
	pt := p.mirror.partial
	isLiveWalk := p.live && p.only == nil
	return pt != nil && isLiveWalk && e.Link == "" && isIdle(p.source, e, pt.idleSince)
}

// reviewIdle returns the step for a file that is left out, and corrects the estimate of its cost.
func (p *pass) reviewIdle(kind Kind, e, local *fstree.Entry) Kind {
	p.mirror.large.forget(e.Path)
	e.Used = 0
	if kind == KindCreate {
		p.placeholders++
	}
	if kind == KindKeep && !p.mirror.partial.isPlaceholder(local) {
		return KindUpdate // It has become idle since the last snapshot, so its copy is freed.
	}
	return kind
}

// leaveOut makes to the placeholder of from, and reports whether the stamp of from can be trusted.
func (p *pass) leaveOut(from, to *fstree.Node) (settled bool, err error) {
	m := p.mirror
	m.large.forget(from.Path)
	if !m.partial.isPlaceholder(to.Entry) {
		m.views.beforeWrite(to, 0, fstree.End)
		delete(m.partial.copied, to.Stamp.Inode)
		if err = errors.Join(to.Resize(0), to.Resize(from.Size)); err != nil {
			return false, err
		}
	}
	return from.Settled(true)
}

// beginCopy notes that a file of the mirror is about to get its content.
func (p *pass) beginCopy(to *fstree.Node) {
	if m := p.mirror; m.partial.isPlaceholder(to.Entry) {
		m.large.forget(to.Path) // Reports of writes would not name what a placeholder is missing.
		m.partial.copied[to.Stamp.Inode] = true
	}
}

// originals gives the placeholders in the listing of a view the stamps of their original files. A backup finds by that
// stamp that it has stored the file already.
type originals struct {
	partial *partial
	// copiedPaths and copiedInodes have the files with content that the listing has passed.
	copiedPaths  map[string]bool
	copiedInodes map[uint64]bool
	// linked has the original stamps of placeholders with several names. The manifest has only the first name.
	linked map[uint64]fstree.Stamp
}

func (pt *partial) newOriginals() *originals {
	if pt == nil {
		return nil
	}
	return &originals{partial: pt, copiedPaths: map[string]bool{}, copiedInodes: map[uint64]bool{}, linked: map[uint64]fstree.Stamp{}}
}

// substitute changes a record of the listing if it is a placeholder's, and reports that.
func (o *originals) substitute(r *Record) (isPlaceholder bool, err error) {
	e := r.Entry
	inode := e.Stamp.Inode
	if o == nil || !e.IsRegular() {
		return false, nil
	}
	if !o.partial.isPlaceholder(e) {
		o.copiedPaths[e.Path] = true
		o.copiedInodes[inode] = true
		return false, nil
	}
	stamp, known := o.linked[inode]
	if r.Flag {
		stamp, known = r.Local, true
	}
	if !known {
		return true, fmt.Errorf("%.300q %w", "/"+e.Path, ErrChanged)
	}
	if e.Shared {
		o.linked[inode] = stamp
	}
	e.Stamp = stamp
	return true, nil
}

// finish follows a complete listing. It forgets the inodes of deleted files.
func (o *originals) finish() {
	if o != nil {
		o.partial.copied = o.copiedInodes
	}
}

// isLeftOut reports whether the content of a listed entry is only in the original tree.
func (o *originals) isLeftOut(listed *fstree.Entry) bool {
	return o != nil && listed.IsRegular() && !o.copiedPaths[listed.Path]
}

// openLeftOut opens the original of a placeholder. A backup needs that only if it has not stored the file at this path,
// as after the renaming of a directory. It fails with ErrChanged unless the file is still as it was in the snapshot.
func (v *View) openLeftOut(listed *fstree.Entry) (*fstree.Entry, fstree.Content, error) {
	tree, err := fstree.OpenRoot(v.mirror.dir)
	if err != nil {
		return nil, nil, err
	}
	defer tree.Close()
	return openUnchanged(tree, listed)
}
