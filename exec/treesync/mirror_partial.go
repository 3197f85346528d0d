package treesync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"skep/exec/fstree"
	"skep/exec/room"
)

// A mirror that has every file doubles a volume's disk usage, and most files of a volume never change. A mirror therefore
// leaves out the content of the idle files, which its reader has already: a standby from an earlier sync, and a backup
// from its draft (idle.go). An idle file has a placeholder in the mirror: a sparse file with its size and metadata. The
// manifest has the stamp of its original, as for any file, so the frozen pass either finds that stamp unchanged, or copies
// the file. A reader that does need an idle file gets the original, or an error if that has changed since the freeze.

const (
	// placeholderCost is the disk space that is counted for a placeholder: an inode and a name.
	placeholderCost = 512
	// littleData is how much a pass may copy into the node's reserve.
	littleData = 8 << 20
	// busyMemory is how long after its last change a mirror keeps a file that will probably change again. A database may
	// rest for a night.
	busyMemory = 27 * time.Hour
	// openMemory is how long a file that was seen open counts as open. Looking takes a scan of all processes.
	openMemory = time.Minute
)

// Idle says which files a mirror leaves out. The zero value leaves out none.
type Idle struct {
	// Since is the time after which a file must not have changed.
	Since time.Time
	// ForCopy says that syncs read the mirror. It then also keeps the files that will probably change again, and those
	// that a receiver of the snapshot with this [View.IdleSince] has no stamp of.
	ForCopy bool
}

// partial says which files of a mirror have their content.
type partial struct {
	idle Idle
	// copied has the inodes of the mirror's files that have their content. Every other regular file is a placeholder, so
	// a file that is missing here is never read as zeros.
	copied map[uint64]bool
}

// LeaveOut sets which files the next snapshots leave out. A placeholder of any other file gets its content.
func (m *Mirror) LeaveOut(idle Idle) { m.partial.idle = idle }

// IdleSince returns the [Idle.Since] that leaves out only what a receiver of this view has.
func (v *View) IdleSince() time.Time { return v.idleSince }

// reset deletes the files of an earlier process, whose placeholders cannot be told from copies.
func (pt *partial) reset(dir ReplicaDir) error {
	clear(pt.copied)
	return errors.Join(removeAll(dir.State()), removeAll(string(dir)))
}

// listReserve returns the [ReplicaRoom.Reserve] for a mirror's lists and placeholders. A nearly full disk needs its backups
// most, so a mirror may use the node's reserve for those, down to where the disk counts as full.
func listReserve(dir string) int64 {
	space, _ := room.Measure(dir) // The check that follows reports a failure.
	return space.Floor()
}

// isPlaceholder reports whether an entry of the mirror is one. local may be nil.
func (pt *partial) isPlaceholder(local *fstree.Entry) bool {
	return local != nil && local.IsRegular() && !pt.copied[local.Stamp.Inode]
}

// isLiveWalk reports whether the pass may change which files have placeholders. A placeholder needs the file's stamp in
// the manifest, which only a walk of the whole tree writes, and its pages written out, for which a freeze has no time.
func (p *pass) isLiveWalk() bool { return p.live && p.only == nil }

// isResting reports whether the mirror expects no change of a file.
func (p *pass) isResting(e *fstree.Entry) bool {
	m := p.mirror
	idle := m.partial.idle
	if !p.isLiveWalk() || e.Link != "" || !isIdle(p.source, e, idle.Since) {
		return false
	}
	if !idle.ForCopy {
		return true
	}
	// A clone takes no space, and cannot change while it is sent.
	return !m.reflink && !p.expectsChange(e)
}

// expectsChange reports whether a file that the mirror has will probably change again. A database writes to many of its
// files only at checkpoints. Without this, each would be copied and compared as a whole every time, while the copy ages.
func (p *pass) expectsChange(e *fstree.Entry) bool {
	f := p.mirror.large.byPath[e.Path]
	if f == nil || isIdle(p.source, e, p.began.Add(-busyMemory)) {
		return false
	}
	if f.busy || p.began.Sub(f.seenOpen) < openMemory {
		return true
	}
	// A new mirror, as after a failover, has seen no file change yet. But unlike an upload, a database's file stays open.
	if e.Size < largeSize {
		return false
	}
	writable, _ := p.openForWriting() // A failure only costs time.
	if writable[e.Stamp.Inode] {
		f.seenOpen = p.began
	}
	return writable[e.Stamp.Inode]
}

// leavesOut reports whether the pass gives a file a placeholder.
func (p *pass) leavesOut(e *fstree.Entry) bool {
	idle, f := p.mirror.partial.idle, p.mirror.large.byPath[e.Path]
	// A standby asks for each file that it has no stamp of.
	willBeAskedFor := idle.ForCopy && f != nil && (f.stampedSince.IsZero() || f.stampedSince.After(idle.Since))
	return p.isResting(e) && !willBeAskedFor
}

// reviewIdle returns the step for a file that is left out, and corrects the estimate of its cost.
func (p *pass) reviewIdle(kind Kind, e, local *fstree.Entry) Kind {
	p.mirror.large.forget(e.Path)
	switch {
	case kind == KindCreate:
		p.placeholders++
		p.spared += e.Used
	case kind == KindUpdate || !p.mirror.partial.isPlaceholder(local):
		// If it has become idle since the last snapshot, its copy is freed.
		p.spared += max(e.Used-local.Used, 0)
		return KindUpdate
	}
	return kind
}

// reviewKept returns the step for a file that is not left out.
func (p *pass) reviewKept(kind Kind, e, local *fstree.Entry) Kind {
	m := p.mirror
	if kind == KindKeep && m.partial.isPlaceholder(local) {
		if p.isLiveWalk() {
			return KindUpdate // The next reader may not have what the last one had.
		}
		return KindKeep
	}
	m.large.see(kind, e, p.began, p.live)
	if f := m.large.byPath[e.Path]; f != nil && !f.stamped && p.isResting(e) {
		// It can be left out once it has a stamp, for which the audit would otherwise take a day.
		f.audit.credit = float64(e.Size)
	}
	return kind
}

// leaveOut makes to the placeholder of from, and reports whether the stamp of from can be trusted.
func (p *pass) leaveOut(from, to *fstree.Node) (settled bool, err error) {
	m := p.mirror
	m.large.forget(from.Path)
	// A placeholder has data if the pass that was copying it has failed.
	if !m.partial.isPlaceholder(to.Entry) || to.Used > 0 {
		m.views.beforeWrite(to, 0, fstree.End)
		delete(m.partial.copied, to.Stamp.Inode)
		if err = errors.Join(to.Resize(0), to.Resize(from.Size)); err != nil {
			return false, err
		}
	}
	return from.Settled(true)
}

// copyContent gives to the content of from, and reports whether the stamp of from can be trusted.
func (p *pass) copyContent(ctx context.Context, step Kind, from, to *fstree.Node) (settled bool, err error) {
	m, sizeBefore := p.mirror, p.applier.SizeBefore
	wasPlaceholder := m.partial.isPlaceholder(to.Entry)
	// A file that only grows may be an upload, unless it has rested before.
	mayChangeAgain := step == KindUpdate && from.Mtime != to.Mtime && (wasPlaceholder || from.Size <= sizeBefore)
	if wasPlaceholder {
		m.large.forget(to.Path) // Reports of writes would not name what a placeholder is missing.
		sizeBefore = 0
	}
	c := &fileCopy{pass: p, from: from, to: to, large: m.large.of(from.Entry, p.began, p.live)}
	if c.large != nil && mayChangeAgain {
		c.large.busy = true
	}
	if settled, err = c.run(ctx, sizeBefore); err != nil {
		// It must stay a placeholder: if nothing was written, the manifest still says that it is up to date.
		return false, err
	}
	if to.IsRegular() {
		m.partial.copied[to.Stamp.Inode] = true
	}
	return settled, nil
}

// originals gives the placeholders in the listing of a view the stamps and sizes of their original files. A reader finds
// by that stamp that it has the file already.
type originals struct {
	partial *partial
	// copiedPaths and copiedInodes have the files with content that the listing has passed.
	copiedPaths  map[string]bool
	copiedInodes map[uint64]bool
	// linked has the originals of placeholders with several names. The manifest has only the first name.
	linked map[uint64]*fstree.Entry
}

func (pt *partial) newOriginals() *originals {
	return &originals{partial: pt, copiedPaths: map[string]bool{}, copiedInodes: map[uint64]bool{}, linked: map[uint64]*fstree.Entry{}}
}

// substitute changes an entry of the listing if it is a placeholder's, and reports that. original is nil unless the
// manifest has it.
func (o *originals) substitute(e, original *fstree.Entry) (isPlaceholder bool, err error) {
	inode := e.Stamp.Inode
	if !e.IsRegular() {
		return false, nil
	}
	if !o.partial.isPlaceholder(e) {
		o.copiedPaths[e.Path] = true
		o.copiedInodes[inode] = true
		return false, nil
	}
	if original = cmp.Or(original, o.linked[inode]); original == nil {
		return true, fmt.Errorf("%.300q %w", "/"+e.Path, ErrChanged)
	}
	if e.Shared {
		o.linked[inode] = original
	}
	e.Stamp = original.Stamp
	e.Used = min(original.Used, e.Size)
	return true, nil
}

// finish follows a complete listing. It forgets the inodes of deleted files.
func (o *originals) finish() { o.partial.copied = o.copiedInodes }

// isLeftOut reports whether the content of a listed entry is only in the original tree.
func (o *originals) isLeftOut(listed *fstree.Entry) bool {
	return listed.IsRegular() && !o.copiedPaths[listed.Path]
}

// openLeftOut opens the original of a placeholder. A reader needs that only if it does not have the file at this path, as
// in a first copy or after the renaming of a directory. It fails with ErrChanged unless the file is still as it was in the snapshot.
func (v *View) openLeftOut(listed *fstree.Entry) (*fstree.Entry, fstree.Content, error) {
	tree, err := fstree.OpenRoot(v.mirror.dir)
	if err != nil {
		return nil, nil, err
	}
	defer tree.Close()
	return openUnchanged(tree, listed)
}
