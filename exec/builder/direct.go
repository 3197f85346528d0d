package builder

// COPY normally writes its files to an overlay mount of the image, and the new layer is then read from that overlay.
// This handles every collision with the image's files, but it takes most of the time of a large COPY.
//
// This file is the fast path for copying a whole directory. Only the top-level entries whose names already exist at the
// destination go through the overlay. The others cannot collide, and are streamed straight into the layer.

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"

	"skep/exec/rootfs"
)

// directory is the source of a COPY that copies a whole directory: the one at the path at, below root.
type directory struct {
	root *rootfs.Root
	at   string
}

// placeDirectly is the fast path of [place]. It writes the colliding entries to image, and returns a function that
// yields the other entries under their names in the layer, or nil if there are none. The directory must have no hard
// links, because one could join an entry in the overlay to one outside. edit applies --chmod.
func placeDirectly(ctx context.Context, image *rootfs.Root, from *directory, dest string, o rootfs.WriteOptions, edit func(*tar.Header)) (func(rootfs.Sink) error, error) {
	dest, err := image.Resolve(dest)
	if err != nil {
		return nil, err
	}
	colliding, fresh, err := from.split(image, dest)
	if err != nil {
		return nil, err
	}
	top := from.part(ctx, ".", colliding)
	if err = place(image, top.edited(edit), dest, true, o); err != nil || len(fresh) == 0 {
		return nil, err
	}
	direct := from.part(ctx, dest[1:], fresh).edited(func(h *tar.Header) {
		if h.Typeflag != tar.TypeSymlink { // the mode of a link is always the same
			edit(h)
		}
		if o.Owner != nil {
			h.Uid, h.Gid = o.Owner.UID, o.Owner.GID
		}
	})
	return direct.read, image.Touch(dest) // so the layer has the directories above the entries
}

// split divides the names in the directory into those that exist in the image's directory dest, and the others.
func (d *directory) split(image *rootfs.Root, dest string) (colliding, fresh []string, err error) {
	names, err := d.root.List(d.at)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		if _, err = image.Lstat(path.Join(dest, name)); errors.Is(err, fs.ErrNotExist) {
			fresh = append(fresh, name)
		} else {
			colliding = append(colliding, name)
		}
	}
	return colliding, fresh, nil
}

// part returns the named entries of the directory, with their contents, as a source whose paths begin with prefix. With
// the prefix "." it includes the directory's own entry.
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

// readTop passes only the directory's own entry to the sink. That entry is read first, so it stops after it.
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
