package treesync

import (
	"bytes"
	"context"
	"os"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// compareFrozen is the size up to which a file that is probably unchanged is compared during the
// freeze, where it could be cloned.
const compareFrozen = 4 << 20

// mirrorer copies a tree to a mirror on the same machine.
type mirrorer struct {
	dir, mirror string

	// The rest is of the current pass.
	source       *fstree.Root
	round        *Round
	applier      *Applier
	reflink      bool
	ours, theirs []byte
}

// pass brings the mirror up to date. It calls copied with the outcome once it has done with the source.
func (m *mirrorer) pass(ctx context.Context, live bool, copied func(error) error) (err error) {
	if m.source, err = fstree.OpenRoot(m.dir); err != nil {
		return err
	}
	defer m.source.Close()
	identity, err := identify(m.source, m.dir)
	if err != nil {
		return err
	}
	if m.round, err = ReplicaDir(m.mirror).Begin(ReplicaOptions{Source: identity, Live: live}); err != nil {
		return err
	}
	defer m.round.Close()
	if m.ours == nil {
		m.ours, m.theirs = make([]byte, fstree.SpanSize), make([]byte, fstree.SpanSize)
		m.reflink = canClone(m.dir, StateDir(m.mirror))
	}
	if err = copied(m.copyTree(ctx)); err != nil {
		return err
	}
	return m.round.Remember()
}

func (m *mirrorer) copyTree(ctx context.Context) (err error) {
	if err = m.round.Plan(ctx, m.source.Walk().Next); err != nil {
		return err
	}
	times := int64(1)
	if m.reflink {
		times = 0
	}
	if err = m.round.CheckRoom(times); err != nil {
		return err
	}
	if m.applier, err = NewApplier(m.mirror, Hasher{}); err != nil {
		return err
	}
	defer m.applier.Close()
	fetch := func(step *Record, to Sink) (*Record, error) { return m.fetch(ctx, step, to) }
	return m.round.Apply(ctx, fetch, m.applier)
}

func (m *mirrorer) fetch(ctx context.Context, step *Record, to Sink) (*Record, error) {
	from, err := openSource(m.source, step.Entry)
	if from == nil {
		return nil, err
	}
	defer from.Close()
	done := &Record{Kind: step.Kind, Entry: from.Entry}
	// The freeze does not wait for the disk, so what it copies is compared again by the next snapshot.
	if m.round.Live {
		if done.Flag, err = from.Settled(true); err != nil {
			return nil, err
		}
	}
	if err = to.Put(done); err == nil && from.Size > 0 {
		err = m.content(ctx, from, m.applier.Node(), step.Kind == KindCreate)
	}
	if err == nil && !m.round.Live {
		err = checkStill(from)
	}
	return done, err
}

func (m *mirrorer) content(ctx context.Context, from, to *fstree.Node, empty bool) error {
	// A clone changes the ctime, which a comparison that finds nothing does not.
	compare := !empty && from.Mtime == to.Mtime && (m.round.Live || from.Size <= compareFrozen)
	if m.reflink && !compare {
		if cloned, err := to.Clone(from); cloned || err != nil {
			return err
		}
		empty = false
	}
	return from.Spans(m.ours, func(span fstree.Span) error {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case span.Data == nil:
			return to.Punch(span.Offset, span.Length)
		case empty:
			return m.write(to, span.Offset, span.Data)
		}
		return m.patch(to, span)
	})
}

// patch writes the blocks that differ.
func (m *mirrorer) patch(to *fstree.Node, span fstree.Span) error {
	old, err := to.Read(m.theirs[:span.Length], span.Offset)
	if err != nil {
		return err
	}
	differs := func(offset int64, block []byte) bool {
		return !bytes.HasPrefix(old[min(int(offset-span.Offset), len(old)):], block)
	}
	return span.Runs(differs, func(offset int64, data []byte) error { return m.write(to, offset, data) })
}

func (m *mirrorer) write(to *fstree.Node, offset int64, data []byte) error {
	if err := m.round.Room.Spend(int64(len(data))); err != nil {
		return err
	}
	return to.Write(data, offset)
}

// canClone reports whether files in state can share blocks with those in dir.
func canClone(dir, state string) bool {
	var here, there unix.Statfs_t
	if unix.Statfs(dir, &here) != nil || unix.Statfs(state, &there) != nil || here.Type != there.Type || here.Blocks != there.Blocks {
		return false
	}
	var files [2]int
	for i := range files {
		file, err := os.OpenFile(state, os.O_RDWR|unix.O_TMPFILE, 0o600)
		if err != nil {
			return false
		}
		defer file.Close()
		files[i] = int(file.Fd())
	}
	return unix.IoctlFileClone(files[0], files[1]) == nil
}
