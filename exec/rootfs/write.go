package rootfs

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// WriteOptions say how [Root.Write] makes files.
type WriteOptions struct {
	// Owner replaces the owners of the entries; nil keeps them.
	Owner *Owner
	// KeepKinds refuses to replace a directory by another kind of file, and the reverse.
	KeepKinds bool
	// Top lets an entry "." set the mode and owner of the directory that is written to.
	Top bool
	// Devices allows device nodes.
	Devices bool
	// Announce, unless it is nil, is told about how much room each entry takes, and may refuse it.
	Announce func(bytes int64) error
}

// Write makes the entries that fill passes to its sink below dir, and missing directories
// above them. Files are replaced and directories merged; a link to a directory counts as one.
func (r *Root) Write(dir string, o WriteOptions, fill func(Sink) error) error {
	w := writer{root: r, dir: dir, WriteOptions: o, dirTimes: map[string]time.Time{}}
	if err := fill(w.add); err != nil {
		return err
	}
	for name, t := range w.dirTimes {
		if f, err := r.openStored(name, unix.O_DIRECTORY); err == nil { // else it was replaced
			if err = errors.Join(os.Chtimes(fdPath(f), t, t), f.Close()); err != nil {
				return named("write", name, err)
			}
		}
	}
	return nil
}

type writer struct {
	WriteOptions
	root     *Root
	dir      string
	dirTimes map[string]time.Time // set last: each entry changes the time of its directory
}

// locate returns the path in the root of a name in the archive.
func (w *writer) locate(entry string) (string, error) {
	if !filepath.IsLocal("./" + entry) {
		return "", invalid("invalid archive: %q is outside of the directory that it is unpacked in", entry)
	}
	return path.Join("/", w.dir, entry), nil
}

func (w *writer) add(h *tar.Header, content io.Reader) error {
	name, err := w.locate(h.Name)
	if err != nil || name == "/" || name == path.Join("/", w.dir) && !w.Top {
		return err
	}
	device := w.Devices && (h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock)
	if !device && !slices.Contains([]byte{tar.TypeReg, tar.TypeDir, tar.TypeSymlink, tar.TypeLink, tar.TypeFifo}, h.Typeflag) {
		return invalid("cannot create %s: only files, directories, links and pipes can be copied, not devices", name)
	}
	if w.Announce != nil {
		const halfBlock = 2048
		if err = w.Announce(h.Size + halfBlock); err != nil {
			return err
		}
	}
	if w.Owner != nil {
		h.Uid, h.Gid = w.Owner.UID, w.Owner.GID
	}
	parent, err := w.root.makeDir(path.Dir(name), w.Owner)
	if err != nil {
		return err
	}
	defer parent.Close()
	if h.Typeflag == tar.TypeReg {
		// Most files are new. Nobody can have replaced one that we hold open since its creation, so it needs none of
		// the checks of replace, which take most of the time of a small file.
		fd, err := unix.Openat(int(parent.Fd()), path.Base(name), unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		if err == nil {
			return named("write", name, fillNew(os.NewFile(uintptr(fd), name), h, content))
		}
	}
	return named("write", name, w.replace(name, fdPath(parent)+"/"+path.Base(name), h, content))
}

// fillNew is [Root.complete] for a regular file that is open for writing. It also sets its time, and closes it.
func fillNew(f *os.File, h *tar.Header, content io.Reader) error {
	err := copyContent(f, h, content)
	if err == nil {
		err = errors.Join(f.Chown(h.Uid, h.Gid), unix.Fchmod(int(f.Fd()), uint32(h.Mode&0o7777)))
	}
	if value, ok := h.PAXRecords[paxAttr+capabilityAttr]; ok && err == nil {
		err = unix.Fsetxattr(int(f.Fd()), capabilityAttr, []byte(value), 0)
	}
	if err == nil {
		err = unix.UtimesNanoAt(unix.AT_FDCWD, fdPath(f), timesOf(h), 0)
	}
	return errors.Join(err, f.Close())
}

func timesOf(h *tar.Header) []unix.Timespec {
	t := unix.Timespec{Sec: max(h.ModTime.Unix(), 0), Nsec: int64(h.ModTime.Nanosecond())}
	return []unix.Timespec{t, t}
}

// replace makes one entry. at is its path by way of the open parent; no call may follow it if
// it is a link.
func (w *writer) replace(name, at string, h *tar.Header, content io.Reader) error {
	isDir := h.Typeflag == tar.TypeDir
	old, err := os.Lstat(at)
	switch {
	case err != nil:
		err = w.create(at, h)
	case isDir && old.IsDir():
	case isDir && w.root.IsDir(name):
		return nil
	case w.KeepKinds && old.IsDir():
		return invalid("cannot overwrite directory %q with non-directory %q", name, h.Name)
	case w.KeepKinds && isDir:
		return invalid("cannot overwrite non-directory %q with directory %q", name, h.Name)
	default:
		if err = w.root.remove(name, true); err == nil {
			err = w.create(at, h)
		} else if errors.Is(err, unix.EBUSY) && old.Mode().IsRegular() && h.Typeflag == tar.TypeReg {
			err = nil // a file that is a mount point is written in place
		}
	}
	if err != nil || h.Typeflag == tar.TypeLink {
		return err
	}
	if err = w.root.complete(name, h, content); err != nil {
		return err
	}
	if isDir {
		w.dirTimes[name] = h.ModTime
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, at, timesOf(h), unix.AT_SYMLINK_NOFOLLOW)
}

// create makes an empty file of the entry's kind.
func (w *writer) create(at string, h *tar.Header) error {
	switch h.Typeflag {
	case tar.TypeDir:
		return os.Mkdir(at, 0o700)
	case tar.TypeSymlink:
		return os.Symlink(h.Linkname, at)
	case tar.TypeFifo:
		return unix.Mkfifo(at, 0o600)
	case tar.TypeChar:
		return unix.Mknod(at, unix.S_IFCHR, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))))
	case tar.TypeBlock:
		return unix.Mknod(at, unix.S_IFBLK, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))))
	case tar.TypeLink:
		return w.link(at, h.Linkname)
	}
	f, err := os.OpenFile(at, os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

func (w *writer) link(at, entry string) error {
	target, err := w.locate(entry)
	if err != nil {
		return err
	}
	dir, err := w.root.openStored(path.Dir(target), unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close()
	return os.Link(fdPath(dir)+"/"+path.Base(target), at)
}

// complete gives a file its content, owner, mode and attributes, in this order: a write or a
// new owner clears setuid bits and capabilities.
func (r *Root) complete(name string, h *tar.Header, content io.Reader) error {
	f, err := r.openStored(name, unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	defer f.Close()
	if fi, err := f.Stat(); err != nil || fi.Mode().Type() != h.FileInfo().Mode().Type() {
		return invalid("%s was replaced while it was written", name)
	}
	if h.Typeflag == tar.TypeReg {
		if err = writeContent(f, h, content); err != nil {
			return err
		}
	}
	if err = unix.Fchownat(int(f.Fd()), "", h.Uid, h.Gid, unix.AT_EMPTY_PATH); err != nil || h.Typeflag == tar.TypeSymlink {
		return err
	}
	err = unix.Chmod(fdPath(f), uint32(h.Mode&0o7777))
	if value, ok := h.PAXRecords[paxAttr+capabilityAttr]; ok && err == nil {
		err = unix.Setxattr(fdPath(f), capabilityAttr, []byte(value), 0)
	}
	return err
}

func writeContent(f *os.File, h *tar.Header, content io.Reader) error {
	flags := os.O_WRONLY
	// ext4 flushes a truncated file when it is closed, so new files are not truncated.
	if fi, err := f.Stat(); err != nil || fi.Size() > 0 {
		flags |= os.O_TRUNC
	}
	w, err := reopen(f, flags)
	if err != nil {
		return err
	}
	return errors.Join(copyContent(w, h, content), w.Close())
}

// MkdirAll makes a directory and those above it, where they are missing. They get the mode 0755
// and the owner; nil means root.
func (r *Root) MkdirAll(dir string, owner *Owner) error {
	f, err := r.makeDir(dir, owner)
	if err != nil {
		return err
	}
	return f.Close()
}

// Touch gives a directory the present time.
func (r *Root) Touch(dir string) error {
	f, err := r.openStored(dir, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	now := time.Now()
	return errors.Join(os.Chtimes(fdPath(f), now, now), f.Close())
}

// Chown gives a directory an owner.
func (r *Root) Chown(dir string, owner Owner) error {
	f, err := r.openStored(dir, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	return errors.Join(os.Chown(fdPath(f), owner.UID, owner.GID), f.Close())
}

// makeDir is MkdirAll, and opens the directory.
func (r *Root) makeDir(dir string, owner *Owner) (*os.File, error) {
	f, err := r.openStored(dir, unix.O_DIRECTORY)
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	if dir, err = r.Resolve(dir); err != nil {
		return nil, err
	}
	err = r.Write("/", WriteOptions{Owner: owner, KeepKinds: true}, func(to Sink) error {
		return to(&tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755, ModTime: time.Now()}, nil)
	})
	if err != nil {
		return nil, err
	}
	return r.openStored(dir, unix.O_DIRECTORY)
}
