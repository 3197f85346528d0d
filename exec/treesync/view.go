package treesync

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"skep/exec/fstree"
)

// viewsDir has a directory for each open view of a mirror.
const viewsDir = "views"

// View shows one snapshot of a mirror for as long as a transfer takes, while later snapshots go on. It has the list of
// the files, and a snapshot gives it what it is about to overwrite or remove. It is a [fstree.Source].
type View struct {
	mirror *Mirror
	state  state
	pasts  map[string]past
	dir    string
	// listing has the mirror's entries. Local is the stamp of the original, if Flag says that it is known.
	listing   *RecordFile
	originals *originals
	idleSince time.Time

	mu    sync.Mutex
	stash *stash
	// err is set once the view no longer shows its snapshot.
	err    error
	cancel context.CancelCauseFunc
}

// View opens a view of the last snapshot, which the caller closes.
func (m *Mirror) View(ctx context.Context) (v *View, err error) {
	if !m.whole {
		return nil, errors.New("the volume's mirror does not hold a consistent snapshot")
	}
	v = &View{mirror: m, state: m.state, pasts: map[string]past{}, originals: m.partial.newOriginals(), idleSince: m.idleSince, cancel: func(error) {}}
	for path, f := range m.large.byPath {
		v.pasts[path] = f.past
	}
	if err = os.MkdirAll(m.copy.file(viewsDir), 0o700); err != nil {
		return nil, err
	}
	if v.dir, err = os.MkdirTemp(m.copy.file(viewsDir), ""); err != nil {
		return nil, err
	}
	if v.stash, err = newStash(string(m.copy), v.dir); err != nil {
		return nil, errors.Join(err, removeAll(v.dir))
	}
	v.stash.room.Reserve = listReserve(m.dir)
	if err = v.list(ctx); err != nil {
		v.Close()
		return nil, err
	}
	m.views.add(v)
	return v, nil
}

func (v *View) list(ctx context.Context) (err error) {
	if v.listing, err = CreateRecordFile(filepath.Join(v.dir, "listing"), v.stash.room.Spend); err != nil {
		return err
	}
	tree, err := fstree.OpenRoot(string(v.mirror.copy))
	if err != nil {
		return err
	}
	defer tree.Close()
	stamps := v.mirror.copy.openManifest(v.mirror.identity)
	defer stamps.close()
	err = walk(ctx, tree, func(e *fstree.Entry) error {
		r := &Record{Kind: KindListed, Entry: e, Offset: int64(e.Filesystem), Length: int64(e.Names)}
		var original *fstree.Entry
		if known := stamps.find(e.Path); known != nil && known.Local == e.Stamp {
			original = known.Entry
			r.Flag, r.Local = true, known.Entry.Stamp
		}
		isPlaceholder, err := v.originals.substitute(e, original)
		if !isPlaceholder {
			v.stash.unread[e.Stamp.Inode] = e.Size
		}
		return errors.Join(err, v.listing.Put(r))
	})
	if err == nil {
		v.originals.finish()
	}
	return errors.Join(err, v.listing.End())
}

// Use calls work, whose context ends if the view fails, and closes the view.
func (v *View) Use(ctx context.Context, work func(context.Context) error) error {
	defer v.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := v.locked(func() error {
		v.cancel = cancel
		return nil
	})
	if err == nil {
		err = work(ctx)
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Err returns why the view no longer shows its snapshot, or nil.
func (v *View) Err() error { return v.locked(func() error { return nil }) }

// Close deletes what was kept for the view.
func (v *View) Close() {
	v.fail(errors.New("the snapshot is closed"))
	v.mirror.views.remove(v)
	if v.listing != nil {
		v.listing.Close()
	}
	_ = removeAll(v.dir) // It goes with the mirror, or when the node restarts.
}

// locked calls use unless the view has failed.
func (v *View) locked(use func() error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err != nil {
		return v.err
	}
	return use()
}

func (v *View) fail(cause error) {
	_ = v.locked(func() error { // The first cause stays.
		v.err = cause
		v.cancel(cause)
		v.stash.close()
		return nil
	})
}

// List implements [fstree.Source].
func (v *View) List() func() (*fstree.Entry, error) {
	records := v.listing.Read()
	return func() (*fstree.Entry, error) {
		r, err := records.Next()
		if err != nil {
			return nil, err
		}
		if r.Kind == KindEnd {
			return nil, io.EOF
		}
		r.Entry.Filesystem, r.Entry.Names = uint64(r.Offset), uint32(r.Length)
		return r.Entry, nil
	}
}

// Open implements [fstree.Source]. A name can be opened once.
func (v *View) Open(listed *fstree.Entry) (e *fstree.Entry, content fstree.Content, err error) {
	if v.originals.isLeftOut(listed) {
		return v.openLeftOut(listed)
	}
	err = v.locked(func() error {
		f := &viewedFile{view: v, listed: listed}
		e, f.present, err = v.stash.open(listed)
		content = f
		return err
	})
	return e, content, err
}

// views are the open ones of a mirror.
type views struct {
	mu   sync.Mutex
	open map[*View]bool
}

func (vs *views) add(v *View) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.open == nil {
		vs.open = map[*View]bool{}
	}
	vs.open[v] = true
}

func (vs *views) remove(v *View) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	delete(vs.open, v)
}

// each calls keep under the lock of each view. An error fails the view alone: a copy that is up to date matters more
// than a slow transfer of an old one.
func (vs *views) each(keep func(*View) error) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for v := range vs.open {
		if err := v.locked(func() error { return keep(v) }); err != nil {
			v.fail(err)
		}
	}
}

// beforeStep is [Applier.Before].
func (vs *views) beforeStep(step *Record) {
	vs.each(func(v *View) error { return v.stash.keepFor(step) })
}

func (vs *views) beforeWrite(node *fstree.Node, from, to int64) {
	vs.each(func(v *View) error { return v.stash.keepBytes(node, from, to) })
}
