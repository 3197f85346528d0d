package treesync

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skep/exec/fstree"
	"skep/store/durable"
)

// Each earlier state of a copy is stored as its difference from the next newer one, and is identified by its note
// (earlier.go). This file builds such a state as a complete tree, from the copy's present files and the differences that
// lead back to it.
//
// Syncs continue meanwhile. The first pass copies what the state shares with the copy, and may read anything where a sync
// writes. But a sync saves what it will change before it writes, so the states that exist after that pass cover all such
// places. The second pass lays them over the tree, and does not read the copy.

// RestoreOptions are the options of [ReplicaDir.Restore].
type RestoreOptions struct {
	// Room keeps the restore from filling the disk.
	Room ReplicaRoom
	// Take hard-links the files that the state has saved whole into the new tree, instead of copying them. That needs
	// less room, but a write to the tree would change the state. The caller must therefore call [ReplicaDir.HandOver]
	// before anything writes to the tree.
	Take bool
}

// Restore builds the earlier state with a note in the empty directory to, and flushes it to disk. The copy itself is
// not changed. Syncs that keep their states may run meanwhile, and so may [ReplicaDir.Thin]. If the state is deleted,
// Restore fails.
func (d ReplicaDir) Restore(ctx context.Context, note []byte, to string, o RestoreOptions) error {
	if err := d.withCopier(to, o.Room, func(c *copier) error { return d.copyShared(ctx, note, c) }); err != nil {
		return err
	}
	xs, hold, err := d.openSince(note)
	if err != nil {
		return err
	}
	defer hold.Close()
	defer xs.close()
	r := &restorer{to: to, state: xs[0].Earlier, mayTake: o.Take, packs: newSources()}
	defer r.packs.close()
	err = d.withCopier(to, o.Room, func(c *copier) error {
		r.copier = c
		return xs.each(ctx, r.put)
	})
	if err != nil {
		return err
	}
	found, err := Measure(ctx, to)
	if want := r.state.Contents.Files; err == nil && found.Files != want {
		return fmt.Errorf("%w: this snapshot of the volume had %d files, and %d were found: something has changed the files in %s", ErrRecordDamaged, want, found.Files, d)
	}
	return err
}

// openSince opens the state with a note and all later ones, and holds them.
func (d ReplicaDir) openSince(note []byte) (xs indexes, hold *os.File, err error) {
	err = d.withChain(true, func(chain []Earlier, _ []string) (err error) {
		i := slices.IndexFunc(chain, func(e Earlier) bool { return bytes.Equal(e.Note, note) })
		if i < 0 {
			return nil
		}
		if xs, err = openChain(chain[i:]); err != nil {
			return err
		}
		if hold, err = chain[i].hold(); err != nil {
			xs.close()
		}
		return err
	})
	if err == nil && len(xs) == 0 {
		err = ErrNoState
	}
	return xs, hold, err
}

// copyShared is the first pass. It leaves out what the states have replaced already, which may be most of the copy.
func (d ReplicaDir) copyShared(ctx context.Context, note []byte, c *copier) error {
	xs, hold, err := d.openSince(note)
	if err != nil {
		return err
	}
	defer xs.close()
	_ = hold.Close() // this pass reads only the open indexes, so states need not pile up during it
	return c.walk(ctx, func(e *fstree.Entry) error {
		was, err := xs.skipTo(e.Path)
		if err != nil || was != nil && !was.sharesWith(e) {
			return err
		}
		return c.copyLive(ctx, e, was)
	})
}

// sharesWith reports whether the present entry at f's path may have some of its bytes or files.
func (f *former) sharesWith(e *fstree.Entry) bool {
	sameType := !f.absent && f.entry.Type() == e.Type()
	return sameType && (e.IsDir() || len(f.gaps()) > 0)
}

// HandOver deletes the state with a note, after it has been restored in the directory to. The older states
// are stored as differences from that state, so they move to that directory.
func (d ReplicaDir) HandOver(note []byte, to ReplicaDir) error {
	return d.withChain(true, func(chain []Earlier, _ []string) error {
		i := slices.IndexFunc(chain, func(e Earlier) bool { return bytes.Equal(e.Note, note) })
		if i < 0 {
			return nil // it was handed over before
		}
		if err := os.MkdirAll(to.file(earlierDir), 0o700); err != nil {
			return err
		}
		if err := durable.ReplaceFile(to.file(noteFile), note, 0o600); err != nil {
			return err
		}
		for _, e := range chain[:i] {
			if err := os.Rename(e.dir, filepath.Join(to.file(earlierDir), filepath.Base(e.dir))); err != nil {
				return err
			}
		}
		return removeState(chain[i].dir)
	})
}

// restorer makes the second pass.
type restorer struct {
	*copier

	to      string
	state   Earlier // the state to restore
	mayTake bool
	packs   *sources
}

// put makes one path as it was. The tree has the right bytes in the gaps of f, and anything elsewhere.
func (r *restorer) put(ctx context.Context, f *former) error {
	e, gaps := f.entry, f.gaps()
	kind := KindCreate
	switch {
	case f.absent:
		return r.remove(e)
	case e.Link != "":
		return r.applier.Put(&Record{Kind: KindLink, Entry: e})
	case e.IsDir() && r.hasDir(e.Path), r.take(f): // these need only their metadata
		return r.applier.Put(&Record{Kind: KindUpdate, Entry: e})
	case len(gaps) > 0:
		kind = KindUpdate
	}
	if err := r.applier.Put(&Record{Kind: kind, Entry: e}); err != nil {
		return err
	}
	if len(gaps) > 0 && r.applier.SizeBefore < gaps[len(gaps)-1].end() {
		return tooShort(e.Path)
	}
	return r.putParts(ctx, f.parts)
}

func tooShort(path string) error {
	return fmt.Errorf("%w: the file %.300q is too short to restore an earlier state from", ErrRecordDamaged, path)
}

// take hard-links a file that the restored state has whole into the new tree, and reports whether it did.
// It never links a file of a later state, because a write to the tree would then change that state.
func (r *restorer) take(f *former) bool {
	if !r.mayTake || len(f.parts) != 1 {
		return false
	}
	p := f.parts[0]
	isOwn := p.isWholeFile() && filepath.Dir(p.source) == r.state.dir
	return isOwn && p.length == f.entry.Size && os.Link(p.source, filepath.Join(r.to, f.entry.Path)) == nil
}

// putParts writes the saved ranges of the last entry.
func (r *restorer) putParts(ctx context.Context, parts []part) (err error) {
	for _, p := range parts {
		switch {
		case p.source == "":
			err = r.applier.Node().Punch(p.offset, p.length)
		case p.isWholeFile():
			err = r.putFromWhole(ctx, p)
		default:
			err = r.packs.read(p, func(offset int64, data []byte) error { return r.write(ctx, offset, data) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putFromWhole fills a range of the last entry from a file that a state has saved whole.
func (r *restorer) putFromWhole(ctx context.Context, p part) error {
	state, err := fstree.OpenRoot(filepath.Dir(p.source))
	if err != nil {
		return err
	}
	defer state.Close()
	from, err := state.Open(filepath.Base(p.source))
	if err != nil {
		return err
	}
	defer from.Close()
	if from.Size < p.end() {
		return tooShort(p.source)
	}
	return r.copyRanges(ctx, from, []part{p})
}
