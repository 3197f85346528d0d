package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"skep/exec/restic/repofile"
)

// Restore unpacks a snapshot into an empty directory, and syncs it. A dump becomes one file in it.
// id is as for Find. progress may be nil. After an error the directory holds a part of the files.
func (r *Repository) Restore(ctx context.Context, id, dir string, progress func(done, total int64)) (Snapshot, error) {
	return r.restore(ctx, id, dir, false, progress)
}

func (r *Repository) restore(ctx context.Context, id, dir string, resuming bool, progress func(done, total int64)) (restored Snapshot, err error) {
	root, err := openTreeDir(dir)
	if err != nil {
		return Snapshot{}, err
	}
	defer root.Close()
	if !resuming {
		if err = root.Prepare(); err != nil {
			return Snapshot{}, err
		}
	}
	err = r.read(ctx, id, func(held context.Context, f *fetcher, s Snapshot, top *repofile.Node) error {
		restored = s
		u := &unpacker{fetcher: f, root: root, progress: progress, total: s.Size, links: map[inode]string{}, open: map[io.Closer]bool{}}
		u.resuming = resuming
		return u.run(held, top)
	})
	return restored, err
}

// ReadStream writes the file of a dump to w. id is as for Find.
func (r *Repository) ReadStream(ctx context.Context, id string, w io.Writer) error {
	return r.read(ctx, id, func(held context.Context, f *fetcher, s Snapshot, top *repofile.Node) error {
		if !s.Dump {
			return fmt.Errorf("the snapshot %.8s holds a directory, not one file", s.ID)
		}
		err := f.content(held, top, func(data []byte, _ int64) error {
			_, err := w.Write(data)
			return err
		})
		if err != nil {
			return err
		}
		return f.flush(held)
	})
}

// read calls use with a snapshot whose data is all in the index.
func (r *Repository) read(ctx context.Context, id string, use func(context.Context, *fetcher, Snapshot, *repofile.Node) error) error {
	return r.reading(ctx, func(held context.Context) error {
		s, err := r.findSnapshot(held, id)
		if err != nil {
			return err
		}
		x, err := r.loadIndex(held)
		if err != nil {
			return err
		}
		defer x.free()
		described, top, err := x.measure(held, s)
		if err == nil {
			err = x.fetch(held, func(fetching context.Context, f *fetcher) error { return use(fetching, f, described, top) })
		}
		if errors.Is(err, ErrDamaged) {
			// So the next restore takes another snapshot, and the next backup mends the repository.
			_ = r.Record(held, described.ID, err) // The target may be one that can only be read.
			_ = r.remember(held, err)
		}
		return err
	})
}

// unpacker creates entries at once, and queues their contents and metadata. A directory gets its
// metadata after all that is in it, so that its time stays and its default ACL is not inherited.
type unpacker struct {
	*fetcher
	root        treeDir
	progress    func(done, total int64)
	done, total int64
	// resuming is set if the directory may have a part of the snapshot.
	resuming bool
	// links has the first path of each file with several links.
	links map[inode]string
	// open has the files and directories that queued steps will close.
	open map[io.Closer]bool
}

func (u *unpacker) run(ctx context.Context, top *repofile.Node) (err error) {
	defer func() {
		for c := range u.open {
			_ = c.Close()
		}
	}()
	u.advance(0)
	if top.Type == repofile.Dir {
		err = u.children(ctx, u.root, "", top)
	} else {
		err = u.entry(ctx, u.root, "", top)
	}
	if err == nil {
		err = u.flush(ctx)
	}
	if err == nil && top.Type == repofile.Dir && top.Name != "" {
		err = at(".", u.root.Apply(".", top))
	}
	if err != nil {
		return err
	}
	return u.root.Sync()
}

func (u *unpacker) advance(bytes int) {
	u.done += int64(bytes)
	if u.progress != nil {
		u.progress(u.done, u.total)
	}
}

func (u *unpacker) close(c io.Closer) error {
	delete(u.open, c)
	return c.Close()
}

func (u *unpacker) children(ctx context.Context, dir treeDir, where string, node *repofile.Node) error {
	return u.index.each(ctx, node.Subtree, func(child *repofile.Node) error { return u.entry(ctx, dir, where, child) })
}

func (u *unpacker) entry(ctx context.Context, dir treeDir, above string, node *repofile.Node) error {
	name := string(node.Name)
	err := checkName(name)
	if err != nil {
		return err
	}
	where := path.Join(above, name)
	if node.Type != repofile.Dir && node.Links > 1 {
		key := inode{node.DeviceID, node.Inode}
		if first, seen := u.links[key]; seen {
			return at(where, u.made(dir, node, u.root.Link(first, dir, name)))
		}
		u.links[key] = where
	}
	if node.Type == repofile.File {
		err = u.file(ctx, dir, where, node)
	} else if err = u.made(dir, node, dir.Make(name, node)); err == nil && node.Type == repofile.Dir {
		err = u.directory(ctx, dir, where, node)
	}
	if err != nil {
		return at(where, err)
	}
	return u.then(ctx, func() error { return at(where, dir.Apply(name, node)) })
}

func (u *unpacker) directory(ctx context.Context, above treeDir, where string, node *repofile.Node) error {
	dir, err := above.Enter(string(node.Name))
	if err != nil {
		return err
	}
	u.open[dir] = true
	if err = u.children(ctx, dir, where, node); err != nil {
		return err
	}
	return u.then(ctx, func() error { return u.close(dir) })
}

func (u *unpacker) file(ctx context.Context, dir treeDir, where string, node *repofile.Node) error {
	f, rest, err := u.begin(ctx, dir, node)
	if err != nil {
		return err
	}
	u.open[f] = true
	err = u.content(ctx, rest, func(data []byte, offset int64) error {
		defer u.advance(len(data))
		defer startWriting(f, len(data))
		return at(where, writeSparse(f, data, node.Size-rest.Size+offset))
	})
	if err != nil {
		return err
	}
	return u.then(ctx, func() error { return at(where, errors.Join(extend(f, node.Size), u.close(f))) })
}
