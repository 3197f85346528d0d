package treesync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"skep/exec/fstree"
	"skep/store/durable"
)

// Each earlier state of a copy is stored as its difference from the next newer one, and is identified by its note
// (earlier.go). This file builds such a state as a complete tree, from the copy's present files and the differences that
// lead back to it.

// RestoreOptions are the options of [ReplicaDir.Restore].
type RestoreOptions struct {
	// Room keeps the restore from filling the disk.
	Room ReplicaRoom
	// Take hard-links the files that the state has saved whole into the new tree, instead of copying them. That needs
	// less room, but a write to the tree would change the state. The caller must therefore call [ReplicaDir.HandOver]
	// before anything writes to the tree.
	Take bool
}

// Restore builds the earlier state with a note in the empty directory to, and syncs it. The copy itself is not changed.
// It must have been recovered from any interrupted update, and no update may be running.
func (d ReplicaDir) Restore(ctx context.Context, note []byte, to string, o RestoreOptions) error {
	found := false
	err := d.withChain(true, func(chain []Earlier, _ []string) error {
		i := slices.IndexFunc(chain, func(e Earlier) bool { return bytes.Equal(e.Note, note) })
		found = i >= 0
		if !found {
			return nil
		}
		r := &restorer{RestoreOptions: o, to: to, state: chain[i], packs: newSources(), buf: make([]byte, fstree.SpanSize)}
		defer r.packs.close()
		return r.run(ctx, d, chain[i:])
	})
	if err == nil && !found {
		return ErrNoState
	}
	return err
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

// restorer merges a walk of the copy with the indexes of the states that lead back from it.
type restorer struct {
	RestoreOptions

	to      string
	state   Earlier      // the state to restore
	present *fstree.Root // the copy as it is now
	applier *Applier     // writes the new tree
	packs   *sources
	buf     []byte
	files   int64 // counts the restored files, to check the result
}

func (r *restorer) run(ctx context.Context, d ReplicaDir, chain []Earlier) error {
	xs, err := openChain(chain)
	if err != nil {
		return err
	}
	defer xs.close()
	walked, err := fstree.OpenRoot(string(d))
	if err != nil {
		return err
	}
	defer walked.Close()
	if r.present, err = fstree.OpenRoot(string(d)); err != nil {
		return err
	}
	defer r.present.Close()
	if r.applier, err = NewApplier(r.to, Hasher{}); err != nil {
		return err
	}
	defer r.applier.Close()
	if err = r.merge(ctx, xs, walked.Walk()); err != nil {
		return err
	}
	if want := r.state.Contents.Files; r.files != want {
		return fmt.Errorf("%w: the earlier state had %d files, and %d were found: something has changed %s", ErrRecordDamaged, want, r.files, d)
	}
	return errors.Join(r.applier.Finish(), r.applier.tree.Sync())
}

// merge restores each path of the copy and of the indexes, which are both in the order of a walk. A path
// that an index has is restored as the index describes it. Any other is unchanged, and comes from the copy.
func (r *restorer) merge(ctx context.Context, xs indexes, walker *fstree.Walker) error {
	local, err := walker.Next()
	for ctx.Err() == nil {
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		path, moreSaved := xs.peek()
		onlyInCopy := local != nil && (!moreSaved || fstree.Compare(local.Path, path) < 0)
		var putErr error
		switch {
		case local == nil && !moreSaved:
			return nil
		case onlyInCopy:
			path = local.Path
			putErr = r.putUnchanged(ctx, local)
		default:
			var f *former
			if f, putErr = xs.read(path); putErr == nil {
				putErr = r.put(ctx, f)
			}
		}
		if putErr != nil {
			return putErr
		}
		if local != nil && local.Path == path {
			local, err = walker.Next()
		}
	}
	return context.Cause(ctx)
}

// putUnchanged restores an entry that no round has touched since.
func (r *restorer) putUnchanged(ctx context.Context, e *fstree.Entry) error {
	node, err := r.present.Open(e.Path)
	if err != nil {
		return err
	}
	defer node.Close()
	if err = node.Describe(); err != nil {
		return err
	}
	node.Link = e.Link
	return r.put(ctx, &former{entry: node.Entry})
}

// put creates one path in the new tree. A file gets its saved parts from the states, and its other bytes from the copy.
func (r *restorer) put(ctx context.Context, f *former) error {
	e := f.entry
	if f.absent {
		return nil
	}
	if !e.IsDir() {
		r.files++
	}
	switch {
	case e.Link != "":
		return r.applier.Put(&Record{Kind: KindLink, Entry: e})
	case e.Path == "" || r.take(f): // the root, or a file that take has just linked, needs only its metadata
		return r.applier.Put(&Record{Kind: KindUpdate, Entry: e})
	}
	if err := r.applier.Put(&Record{Kind: KindCreate, Entry: e}); err != nil {
		return err
	}
	if gaps := f.gaps(); len(gaps) > 0 {
		if err := r.copyFrom(ctx, r.present, e.Path, gaps); err != nil {
			return err
		}
	}
	return r.putParts(ctx, f.parts)
}

// take hard-links a file that the restored state has whole into the new tree, and reports whether it did.
// It never links a file of a later state, because a write to the tree would then change that state.
func (r *restorer) take(f *former) bool {
	if !r.Take || len(f.parts) != 1 {
		return false
	}
	p := f.parts[0]
	isOwn := p.isWholeFile() && filepath.Dir(p.source) == r.state.dir
	return isOwn && p.length == f.entry.Size && os.Link(p.source, filepath.Join(r.to, f.entry.Path)) == nil
}

// putParts writes the saved ranges of the file that was created last.
func (r *restorer) putParts(ctx context.Context, parts []part) (err error) {
	for _, p := range parts {
		switch {
		case p.source == "":
			err = r.applier.Node().Punch(p.offset, p.length)
		case p.isWholeFile():
			var state *fstree.Root
			if state, err = fstree.OpenRoot(filepath.Dir(p.source)); err == nil {
				err = r.copyFrom(ctx, state, filepath.Base(p.source), []part{p})
				state.Close()
			}
		default:
			err = r.packs.read(p, r.write)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyFrom fills ranges of the last entry from the same ranges of another file, and shares their blocks
// if the file system can.
func (r *restorer) copyFrom(ctx context.Context, tree *fstree.Root, path string, ranges []part) error {
	from, err := tree.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	if from.Size < ranges[len(ranges)-1].end() {
		return fmt.Errorf("%w: %.300q is shorter than an earlier state needs it", ErrRecordDamaged, path)
	}
	for _, p := range ranges {
		if r.applier.Node().CloneRange(from, p.offset, p.length) {
			continue
		}
		err = from.SpansIn(r.buf, p.offset, p.end(), func(span fstree.Span) error {
			return errors.Join(context.Cause(ctx), r.write(span.Offset, span.Data))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *restorer) write(offset int64, data []byte) error {
	if err := r.Room.Spend(int64(len(data))); err != nil {
		return err
	}
	return r.applier.Node().Write(data, offset)
}
