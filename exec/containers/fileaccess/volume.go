package fileaccess

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"

	"skep/exec/rootfs"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// unfinished is a marker file. A fill creates it first, and removes it once all files are on the disk.
const unfinished = ".skep-filling"

// Files are the files of the volumes in a store.
type Files struct {
	Volumes *volumes.Store
	// filling has the names of the volumes that are being filled.
	filling sync.Map
}

// opened is a volume that can be neither moved nor removed.
type opened struct {
	*rootfs.Root
	name, dir string
}

func (f *Files) with(ctx context.Context, name string, writes bool, use func(opened) error) error {
	visit := &volumes.Visit{Container: "volume cp", Writes: map[string]bool{name: writes}}
	if err := f.Volumes.Enter(ctx, visit); err != nil {
		return err
	}
	defer f.Volumes.Leave(visit)
	if !f.Volumes.IsDirectory(name) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "volume %s has mount options: mount it in a container, and use docker cp", name)
	}
	dir := f.Volumes.Path(name)
	root, err := rootfs.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return use(opened{root, name, dir})
}

func (v opened) stat(name string) (container.PathStat, error) {
	stat, err := StatPath(v.Root, v.name, name)
	if errdefs.IsNotFound(err) {
		err = errkind.Errorf(errdefs.ErrNotFound, "volume %s has no file %s", v.name, name)
	}
	return stat, err
}

// Stat describes a file of a volume.
func (f *Files) Stat(ctx context.Context, volume, name string) (stat container.PathStat, err error) {
	err = f.with(ctx, volume, false, func(v opened) (err error) {
		stat, err = v.stat(name)
		return err
	})
	return stat, err
}

// Read writes a file or directory of a volume as a tar, to the writer that begin returns.
func (f *Files) Read(ctx context.Context, volume, name string, begin func(container.PathStat) io.Writer) error {
	return f.with(ctx, volume, false, func(v opened) error {
		stat, err := v.stat(name)
		if err != nil {
			return err
		}
		return rootfs.WriteTar(begin(stat), func(to rootfs.Sink) error { return v.Read(ctx, CopyPath(name), stat.Name, nil, to) })
	})
}

// Write unpacks a tar in a directory of a volume. What exists keeps its owner and mode, and what is new
// belongs to the owner of its directory. It calls received before it waits for the disk.
func (f *Files) Write(ctx context.Context, volume, dir string, archive io.Reader, received func()) error {
	return f.with(ctx, volume, true, func(v opened) error {
		info, err := v.Stat(path.Join("/", dir))
		if err != nil || !info.IsDir() {
			return errkind.Errorf(errdefs.ErrNotFound, "volume %s has no directory %s", volume, dir)
		}
		o := rootfs.WriteOptions{KeepKinds: true, Owner: new(rootfs.Owner)}
		return v.unpack(ctx, dir, o, archive, received, func(h *tar.Header, content io.Reader) (bool, error) {
			name := path.Join("/", dir, h.Name)
			if h.Typeflag == tar.TypeDir && v.IsDir(name) {
				return true, nil
			}
			*o.Owner = v.ownerAbove(name) // The writer reads it for each entry.
			return v.overwrite(name, h, content)
		})
	})
}

// ownerAbove returns the owner of the nearest directory that exists above a name.
func (v opened) ownerAbove(name string) rootfs.Owner {
	for name != "/" {
		name = path.Dir(name)
		if info, err := v.Stat(name); err == nil {
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				return rootfs.Owner{UID: int(st.Uid), GID: int(st.Gid)}
			}
		}
	}
	return rootfs.Owner{}
}

// overwrite writes to a file that exists, and reports whether it did. A container may have mounted
// that very file, and would go on with the old one if it were replaced.
func (v opened) overwrite(name string, h *tar.Header, content io.Reader) (bool, error) {
	if info, err := v.Lstat(name); err != nil || !info.Mode().IsRegular() || h.Typeflag != tar.TypeReg {
		return false, nil
	}
	old, err := v.File(name)
	if err != nil {
		return false, err
	}
	defer old.Close()
	f, err := os.OpenFile(fmt.Sprint("/proc/self/fd/", old.Fd()), os.O_WRONLY, 0)
	if errors.Is(err, unix.ETXTBSY) {
		return false, nil // a running program can only be replaced
	}
	if err != nil {
		return false, fmt.Errorf("open %s: %w", name, errors.Unwrap(err))
	}
	return true, errors.Join(v.replaceContent(f, h.Size, content), f.Close())
}

// replaceContent leaves a file as it is until all of its new content has arrived, and the disk has
// room for it.
func (v opened) replaceContent(f *os.File, size int64, content io.Reader) error {
	if size == 0 {
		return f.Truncate(0)
	}
	arrived, err := os.OpenFile(v.dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	defer arrived.Close()
	if _, err = io.CopyN(arrived, content, size); err != nil {
		return err
	}
	if err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("make room for the file: %w", err)
	}
	if _, err = io.Copy(f, io.NewSectionReader(arrived, 0, size)); err != nil {
		return err
	}
	return f.Truncate(size)
}

// Fill is [Files.Write] for the first files of a volume, and can be repeated until it has succeeded.
// It writes nothing to a volume with other data, such as that of a restore, and reports whether it wrote.
func (f *Files) Fill(ctx context.Context, volume string, archive io.Reader, received func()) (wrote bool, err error) {
	return f.fill(ctx, volume, archive, received, true)
}

// Take is [Files.Fill] from a folder or a file of this node, which stays as it is.
func (f *Files) Take(ctx context.Context, volume, source string) (wrote bool, err error) {
	resolved, err := filepath.EvalSymlinks(source) // as a bind mount does
	if err != nil {
		return false, err
	}
	above, err := rootfs.Open(filepath.Dir(resolved))
	if err != nil {
		return false, err
	}
	defer above.Close()
	name, as := filepath.Base(resolved), filepath.Base(source)
	if above.IsDir(name) {
		as = "."
	}
	r, w := io.Pipe()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer r.Close()
	reading.Go(func() {
		w.CloseWithError(rootfs.WriteTar(w, func(to rootfs.Sink) error { return above.Read(ctx, name, as, nil, to) }))
	})
	return f.fill(ctx, volume, r, func() {}, false)
}

// fill unpacks an archive into a volume that is empty, or whose last fill was interrupted. It records the
// files' version only with ofProject. Other files may have been written by tasks, and without a version no
// deployment replaces them.
func (f *Files) fill(ctx context.Context, volume string, archive io.Reader, received func(), ofProject bool) (wrote bool, err error) {
	// A second fill would take the files of the first for those of an interrupted one.
	if _, busy := f.filling.LoadOrStore(volume, true); busy {
		return false, errkind.Errorf(errdefs.ErrConflict, "another deployment is copying its files to volume %s", volume)
	}
	defer f.filling.Delete(volume)
	err = f.with(ctx, volume, true, func(v opened) error {
		names, err := v.List("/")
		if err != nil {
			return err
		}
		wasInterrupted := slices.Contains(names, unfinished)
		wrote = len(names) == 0 || wasInterrupted
		if !wrote {
			_, err = io.Copy(io.Discard, archive)
			return err
		}
		if err = v.begin(names); err != nil {
			return err
		}
		if err = v.unpack(ctx, "/", rootfs.WriteOptions{}, archive, received, v.setTop); err != nil {
			return err
		}
		if err = errors.Join(v.Remove(unfinished), v.sync(unix.Fsync)); err != nil {
			return err
		}
		version := ""
		if ofProject {
			_, version, err = survey(ctx, v.Root)
		}
		return errors.Join(err, v.noteGiven(version, time.Now()))
	})
	return wrote, err
}

// begin deletes names, which an interrupted fill has left, and creates the marker file unfinished.
func (v opened) begin(names []string) error {
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return name == unfinished }) {
		if err := os.RemoveAll(path.Join(v.dir, name)); err != nil {
			return err
		}
	}
	mark := func(to rootfs.Sink) error {
		return to(&tar.Header{Name: unfinished, Typeflag: tar.TypeReg, Mode: 0o600}, nil)
	}
	return errors.Join(v.Write("/", rootfs.WriteOptions{}, mark), v.sync(unix.Fsync))
}

// setTop takes the entry for the volume's own directory, which a root leaves alone.
func (v opened) setTop(h *tar.Header, _ io.Reader) (bool, error) {
	if path.Clean(h.Name) != "." || h.Typeflag != tar.TypeDir {
		return false, nil
	}
	return true, errors.Join(os.Chown(v.dir, h.Uid, h.Gid), os.Chmod(v.dir, h.FileInfo().Mode()))
}

// unpack writes the entries of an archive, but for those that take has written itself.
func (v opened) unpack(ctx context.Context, dir string, o rootfs.WriteOptions, archive io.Reader, received func(), take func(*tar.Header, io.Reader) (bool, error)) error {
	read := func(to rootfs.Sink) error {
		return rootfs.ReadTar(ctx, archive, func(h *tar.Header, content io.Reader) error {
			if taken, err := take(h, content); taken || err != nil {
				return err
			}
			return to(h, content)
		})
	}
	if err := v.Write(dir, o, read); err != nil {
		return fmt.Errorf("write to volume %s: %w", v.name, err)
	}
	// A tar may end before its request does, and only then is it known that the sender has not failed.
	if _, err := io.Copy(io.Discard, archive); err != nil {
		return err
	}
	received()
	return v.sync(unix.Syncfs)
}

func (v opened) sync(call func(fd int) error) error {
	dir, err := os.Open(v.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err = call(int(dir.Fd())); err != nil {
		return &fs.PathError{Op: "sync", Path: v.dir, Err: err}
	}
	return nil
}
