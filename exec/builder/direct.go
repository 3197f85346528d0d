package builder

// COPY writes its files to an overlay, from which the layer is read. That resolves whatever they meet in the
// image, but it is most of the time of a large COPY. Files that meet nothing go straight into the layer.

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"

	"skep/exec/rootfs"
)

// directory is a source that is a whole directory of some files.
type directory struct {
	root *rootfs.Root
	at   string
}

// placeDirectly is [place] for a directory without hard links, which could join an entry of the overlay to one
// outside. It returns the entries that it has not written, by their names in the layer.
func placeDirectly(ctx context.Context, image *rootfs.Root, from *directory, dest string, o rootfs.WriteOptions, edit func(*tar.Header)) (func(rootfs.Sink) error, error) {
	dest, err := image.Resolve(dest)
	if err != nil {
		return nil, err
	}
	meeting, apart, err := from.split(image, dest)
	if err != nil {
		return nil, err
	}
	top := from.part(ctx, ".", meeting)
	if err = place(image, top.edited(edit), dest, true, o); err != nil || len(apart) == 0 {
		return nil, err
	}
	rest := from.part(ctx, dest[1:], apart).edited(func(h *tar.Header) {
		if h.Typeflag != tar.TypeSymlink { // the mode of a link is always the same
			edit(h)
		}
		if o.Owner != nil {
			h.Uid, h.Gid = o.Owner.UID, o.Owner.GID
		}
	})
	return rest.read, image.Touch(dest) // so the layer has the directories above the entries
}

// split returns the names in the directory that dest has too, and the others.
func (d *directory) split(image *rootfs.Root, dest string) (meeting, apart []string, err error) {
	names, err := d.root.List(d.at)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		if _, err = image.Lstat(path.Join(dest, name)); errors.Is(err, fs.ErrNotExist) {
			apart = append(apart, name)
		} else {
			meeting = append(meeting, name)
		}
	}
	return meeting, apart, nil
}

// part returns some of the directory's entries below a prefix. With the prefix "." it has the directory itself, too.
func (d *directory) part(ctx context.Context, prefix string, names []string) source {
	return source{tree: true, read: func(to rootfs.Sink) error {
		if prefix == "." {
			if err := d.readTop(ctx, to); err != nil {
				return err
			}
		}
		for _, name := range names {
			if err := d.root.Read(ctx, path.Join(d.at, name), path.Join(prefix, name), nil, to); err != nil {
				return err
			}
		}
		return nil
	}}
}

// readTop passes on the directory's own entry, which is the first.
func (d *directory) readTop(ctx context.Context, to rootfs.Sink) error {
	err := d.root.Read(ctx, d.at, ".", nil, func(h *tar.Header, content io.Reader) error {
		if err := to(h, content); err != nil {
			return err
		}
		return fs.SkipAll
	})
	if errors.Is(err, fs.SkipAll) {
		return nil
	}
	return err
}
