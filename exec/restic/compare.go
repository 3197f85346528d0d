package restic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"skep/exec/restic/repofile"
)

// Compare returns an error unless a directory has exactly the files of a snapshot, with the same contents and metadata.
// A snapshot names each chunk (blob) of a file by its hash, so Compare hashes the local files and downloads no file
// data.
func (r *Repository) Compare(ctx context.Context, id, dir string) error {
	root, err := openTreeDir(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return r.read(ctx, id, func(held context.Context, f *fetcher, _ Snapshot, top *repofile.Node) error {
		group, running := errgroup.WithContext(held)
		group.SetLimit(readers)
		c := &comparison{index: f.index, group: group, buffers: sync.Pool{New: func() any { return new([]byte) }}}
		var err error
		if top.Type == repofile.Dir {
			err = c.directory(running, root, ".", top)
		} else {
			err = c.entry(running, root, string(top.Name), top)
		}
		// A failed comparison of contents cancels the walk, so its error comes first.
		if contentErr := group.Wait(); contentErr != nil {
			return contentErr
		}
		return err
	})
}

// comparison walks a snapshot and a directory together, while group compares the contents of files in parallel. In its
// methods, where is the path to name in errors.
type comparison struct {
	*index
	group   *errgroup.Group
	buffers sync.Pool
}

func (c *comparison) directory(ctx context.Context, dir treeDir, where string, node *repofile.Node) error {
	names, err := dir.Names()
	if err != nil {
		return at(where, err)
	}
	saved := 0
	err = c.each(ctx, node.Subtree, func(child *repofile.Node) error {
		saved++
		return c.entry(ctx, dir, path.Join(where, string(child.Name)), child)
	})
	if err == nil && saved != len(names) {
		err = fmt.Errorf("it has %d entries, but the backup has %d", len(names), saved)
	}
	return at(where, err)
}

func (c *comparison) entry(ctx context.Context, dir treeDir, where string, saved *repofile.Node) error {
	name := string(saved.Name)
	if err := compareMetadata(dir, name, saved); err != nil {
		return at(where, err)
	}
	switch saved.Type {
	case repofile.Dir:
		sub, err := dir.Enter(name)
		if err != nil {
			return at(where, err)
		}
		defer sub.Close()
		return c.directory(ctx, sub, where, saved)
	case repofile.File:
		src, err := dir.Read(name)
		if err != nil {
			return at(where, err)
		}
		c.group.Go(func() error {
			defer src.Close()
			return at(where, c.content(ctx, src, saved.Content))
		})
	}
	return nil
}

func compareMetadata(dir treeDir, name string, saved *repofile.Node) error {
	if err := checkName(name); err != nil {
		return err
	}
	got, err := dir.Stat(name)
	if err == nil && len(saved.Attributes) > 0 {
		got.Attributes, err = dir.Attributes(name)
	}
	if err != nil {
		return err
	}
	// A security module may add attributes of its own, and a file system may round times.
	lost := func(a repofile.Attribute) bool {
		return !slices.ContainsFunc(got.Attributes, func(b repofile.Attribute) bool { return a.Name == b.Name && slices.Equal(a.Value, b.Value) })
	}
	switch {
	case got.Type != saved.Type || got.Type == repofile.File && got.Size != saved.Size:
		return errors.New("its type or size differs from the backup")
	case got.UID != saved.UID || got.GID != saved.GID || got.Mode.Perm() != saved.Mode.Perm():
		return errors.New("its owner or mode differs from the backup")
	case got.ModTime.Unix() != saved.ModTime.Unix():
		return errors.New("its modification time differs from the backup")
	case got.LinkTarget != saved.LinkTarget || !bytes.Equal(got.RawLinkTarget, saved.RawLinkTarget):
		return errors.New("its link target differs from the backup")
	case slices.ContainsFunc(saved.Attributes, lost):
		return errors.New("its extended attributes differ from the backup")
	}
	return nil
}

// content compares a file with the hashes of its saved blobs. It runs concurrently with the walk, which is safe because
// it only looks up the lengths of blobs in the index.
func (c *comparison) content(ctx context.Context, src io.Reader, saved []repofile.ID) error {
	buffer := c.buffers.Get().(*[]byte)
	defer c.buffers.Put(buffer)
	for _, id := range saved {
		blob, _, err := c.locate(repofile.Data, id)
		if err != nil {
			return err
		}
		length := int(plainLength(blob))
		*buffer = slices.Grow((*buffer)[:0], length)[:length]
		if _, err = io.ReadFull(src, *buffer); err != nil {
			return err
		}
		if repofile.Hash(*buffer) != id {
			return errors.New("its content differs from the backup")
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}
