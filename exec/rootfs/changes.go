package rootfs

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"
)

// whiteout begins the name of a layer's entry that deletes a file.
const whiteout = ".wh."

// Overlay is a writable layer on an image.
type Overlay struct {
	// Merged is the mounted overlay, without other mounts in it.
	Merged *Root
	// Upper is the directory of the writable layer, Lower are those of the image, the topmost
	// first. Empty is a directory below them, with no more than the files that every container has.
	Upper string
	Lower []string
	Empty string
	// MountPoints are no changes while they are empty: the runtime has made them.
	MountPoints []string
	// Added, which may be nil, passes further entries to [Overlay.WriteLayer]. Merged must not have their names,
	// and the directories above them must be among the changes.
	Added func(Sink) error
}

// Changes returns the differences from the image, each directory before what is in it.
func (o Overlay) Changes(ctx context.Context) (_ []container.FilesystemChange, err error) {
	c := comparison{merged: o.Merged, forMounts: map[string]bool{}}
	if c.upper, err = Open(o.Upper); err != nil {
		return nil, err
	}
	defer c.upper.Close()
	if c.image, err = MountLayers(ctx, o.Lower, o.Empty); err != nil {
		return nil, err
	}
	defer c.image.Close()
	for _, target := range o.MountPoints {
		for at, err := o.Merged.Resolve(target); err == nil && at != "/"; at = path.Dir(at) {
			c.forMounts[at] = true
		}
	}
	err = c.dir(ctx, "/", true, false)
	return c.changes, err
}

// WriteLayer writes the differences from the image as the tar of a layer. Content is read from
// the merged root, because the upper directory may have only a file's metadata (metacopy).
func (o Overlay) WriteLayer(ctx context.Context, w io.Writer) error {
	changes, err := o.Changes(ctx)
	if err != nil {
		return err
	}
	return WriteTar(w, func(write Sink) error {
		// Only PAX keeps the fractions of a second, by which make and cargo tell which file is newer.
		to := func(h *tar.Header, content io.Reader) error {
			h.Format = tar.FormatPAX
			return write(h, content)
		}
		rd := reader{root: o.Merged, to: to, links: map[inode]string{}}
		for _, c := range changes {
			switch dir, name := path.Split(c.Path[1:]); {
			case strings.HasPrefix(name, whiteout):
				err = reservedName(c.Path)
			case c.Kind == container.ChangeDelete:
				err = to(&tar.Header{Name: dir + whiteout + name, Typeflag: tar.TypeReg, ModTime: time.Unix(0, 0)}, nil)
			default:
				_, err = rd.entry(ctx, c.Path, dir+name)
			}
			if err != nil {
				return err
			}
		}
		return o.writeAdded(to)
	})
}

func (o Overlay) writeAdded(to Sink) error {
	if o.Added == nil {
		return nil
	}
	return o.Added(func(h *tar.Header, content io.Reader) error {
		if strings.HasPrefix(path.Base(h.Name), whiteout) {
			return reservedName("/" + h.Name)
		}
		return to(h, content)
	})
}

func reservedName(name string) error {
	return invalid("%s cannot be in an image: names that begin with %s mark deleted files", name, whiteout)
}

type comparison struct {
	merged, upper, image *Root
	forMounts            map[string]bool // mount points and the directories above them
	changes              []container.FilesystemChange
}

// dir compares what is in a directory. inImage says that the image has a directory there.
// replaced says that one above it was made anew or renamed: then the upper directory does not
// name all differences.
func (c *comparison) dir(ctx context.Context, dir string, inImage, replaced bool) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	roots := []*Root{c.upper}
	if replaced = replaced || c.replaces(dir); replaced {
		if roots[0] = c.merged; inImage {
			roots = append(roots, c.image)
		}
	}
	var names []string
	for _, r := range roots {
		more, err := r.List(dir)
		if unlessGone(err) != nil {
			return err
		}
		names = append(names, more...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if err := c.file(ctx, path.Join(dir, name), inImage, replaced); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) file(ctx context.Context, name string, dirInImage, replaced bool) (err error) {
	var old fs.FileInfo
	if dirInImage {
		old, err = c.image.Lstat(name)
	}
	now, lstatErr := c.merged.Lstat(name)
	if err = errors.Join(unlessGone(err), unlessGone(lstatErr)); err != nil || old == nil && now == nil {
		return err
	}
	kind := container.ChangeModify
	switch {
	case now == nil:
		kind = container.ChangeDelete
	case old == nil:
		kind = container.ChangeAdd
	}
	c.changes = append(c.changes, container.FilesystemChange{Path: name, Kind: kind})
	count := len(c.changes)
	if now != nil && now.IsDir() {
		err = c.dir(ctx, name, old != nil && old.IsDir(), replaced)
	}
	if c.forMounts[name] && len(c.changes) == count && untouched(old, now) {
		c.changes = c.changes[:count-1]
	}
	return err
}

// replaces reports whether a directory of the upper layer is not merged with the image's.
func (c *comparison) replaces(dir string) bool {
	f, err := c.upper.open(dir, unix.O_NOFOLLOW|unix.O_DIRECTORY)
	if err != nil {
		return false
	}
	defer f.Close()
	return slices.ContainsFunc([]string{"trusted.overlay.opaque", "trusted.overlay.redirect"}, func(attr string) bool {
		_, err := unix.Getxattr(fdPath(f), attr, nil)
		return err == nil
	})
}

// untouched reports whether a file is as the making of a mount point leaves it.
func untouched(old, now fs.FileInfo) bool {
	switch {
	case now == nil:
		return false
	case old == nil:
		return ownerOf(now).UID == 0 && (now.IsDir() || now.Mode().IsRegular() && now.Size() == 0)
	}
	return now.IsDir() && now.Mode() == old.Mode() && ownerOf(now) == ownerOf(old)
}

func ownerOf(fi fs.FileInfo) Owner {
	st := fi.Sys().(*syscall.Stat_t)
	return Owner{int(st.Uid), int(st.Gid)}
}
