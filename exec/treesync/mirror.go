package treesync

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"skep/exec/fstree"
	"skep/exec/writes"
)

// Mirror is a second directory on the same machine, which [Snapshot] brings to one instant of a tree. Transfers read it
// through a [View]. It has the content of only the files that are not [Idle].
//
// A file of the mirror keeps its inode and ctime unless it has changed. The mirror is not flushed to disk, so it is
// valid only for this process. Only Interrupt, Health and Work may be called during another call.
type Mirror struct {
	dir  string
	copy ReplicaDir
	// identity is that of dir, and empty before the first pass.
	identity string
	// state names the last snapshot. The mirror shows it if whole is set.
	state state
	whole bool
	// idleSince is [View.IdleSince] for the last snapshot, or for the one that is being taken.
	idleSince time.Time

	partial partial
	reflink bool
	large   largeFiles
	scope   scope
	views   views
	freezes freezes
	// cost is that of the last pass.
	cost   cost
	health atomic.Pointer[Health]
	work   atomic.Int64
}

// state names a snapshot. A receiver remembers it, so that the next sync can send what has changed since.
type state struct {
	// Mirror is random for each [Mirror].
	Mirror string
	Number int
}

// follows reports whether s is of the same mirror as other, and not earlier.
func (s state) follows(other state) bool { return s.Mirror == other.Mirror && s.Number >= other.Number }

// NewMirror returns the mirror of dir that will be at path, in place of whatever is there. The parent of path must exist.
func NewMirror(dir, path string, tracers *writes.Tracers) *Mirror {
	return &Mirror{
		dir: dir, copy: ReplicaDir(path), state: state{Mirror: rand.Text()}, partial: partial{copied: map[uint64]bool{}},
		large: largeFiles{dir: dir, tracers: tracers, byPath: map[string]*largeFile{}, next: 1},
	}
}

// Interrupt makes the open views fail with cause.
func (m *Mirror) Interrupt(cause error) { m.views.each(func(*View) error { return cause }) }

// Close is Interrupt, and ends the following of writes. The directory stays, and may then be changed.
func (m *Mirror) Close(cause error) {
	m.Interrupt(cause)
	m.large.stopTracing()
}

// Health returns what the last snapshots have shown.
func (m *Mirror) Health() Health {
	if h := m.health.Load(); h != nil {
		return *h
	}
	return Health{}
}

// TakeMiss reports whether a write that the kernel had left unreported was found since the last call.
func (m *Mirror) TakeMiss() bool {
	found := m.large.untold
	m.large.untold = false
	return found
}

// Work returns a number that grows for as long as a snapshot makes progress.
func (m *Mirror) Work() int64 { return m.work.Load() }

// meet notes the identity of the tree at the beginning of a pass.
func (m *Mirror) meet(identity string) error {
	if identity == m.identity {
		return nil
	}
	m.Close(errors.New("the directory of the volume was replaced"))
	clear(m.large.byPath)
	m.scope.close()
	if err := errors.Join(m.partial.reset(m.copy), m.copy.prepare()); err != nil {
		return err
	}
	m.identity, m.reflink = identity, canClone(m.dir, m.copy.State())
	return nil
}

// commit makes the passes since the last snapshot the next one.
func (m *Mirror) commit() {
	m.state.Number = m.large.commit(m.idleSince)
	m.whole = true
}

// shortcutFrom returns a view of a tree that nothing writes to, for a receiver that has a snapshot. It is nil if the tree
// itself serves as well, or has to because the mirror fails.
func (m *Mirror) shortcutFrom(ctx context.Context, theirs state) *View {
	// The mirror costs more walks. For one file they take about as long as the comparison of a block.
	pays := m.large.tracer != nil && m.large.busyBytes() > int64(m.scope.entries)*fstree.BlockSize
	if !pays || !m.state.follows(theirs) {
		return nil
	}
	if m.pass(ctx, false, func(err error) error { return err }) != nil {
		return nil
	}
	m.commit()
	v, _ := m.View(ctx)
	return v
}
