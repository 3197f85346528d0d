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

	"skep/exec/filetree"
	"skep/exec/rootfs"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// This file implements "skep volume cp", and the fill: the copy of a new volume's first files, which a deploy makes
// before any task mounts the volume.

// unfinished is a marker file. A fill creates it first, and removes it once all files are on the disk.
const unfinished = ".skep-filling"

// Files reads and writes the files of the volumes in a store.
type Files struct {
	Volumes *volumes.Store
	// filling has the names of the volumes that are being filled.
	filling sync.Map
}

// opened is the directory of a volume, which can be neither moved nor removed while it is open.
type opened struct {
	*rootfs.Root
	// dir has its data, and manifests the records of sent.go.
	name, dir, manifests string
}

// with opens a volume and calls use. The store counts the call like a container's mount, and as a writable one if writes
// is set.
func (f *Files) with(ctx context.Context, name string, writes bool, use func(opened) error) error {
	visit := &volumes.Visit{Container: "volume cp", Writes: map[string]bool{name: writes}}
	if err := f.Volumes.Enter(ctx, visit); err != nil {
		return err
	}
	defer f.Volumes.Leave(visit)
	if !f.Volumes.IsDirectory(name) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "volume %s has mount options, so its files cannot be accessed directly; mount it in a container and use 'docker cp'", name)
	}
	dir := f.Volumes.Path(name)
	root, err := rootfs.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return use(opened{root, name, dir, f.manifests(name)})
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
			*o.Owner = v.ownerAbove(name) // v.unpack reads the owner again for each entry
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

// overwrite writes to an existing regular file in place, and reports whether it did. A container may have mounted that
// single file, and would keep seeing the old content if the file were replaced.
func (v opened) overwrite(name string, h *tar.Header, content io.Reader) (bool, error) {
	if info, err := v.Lstat(name); err != nil || !info.Mode().IsRegular() || h.Typeflag != tar.TypeReg {
		return false, nil
	}
	old, err := v.File(name)
	if err != nil {
		return false, err
	}
	defer old.Close()
	// Reopen it for writing by its descriptor. A task could have replaced the path with a link meanwhile.
	f, err := os.OpenFile(fmt.Sprint("/proc/self/fd/", old.Fd()), os.O_WRONLY, 0)
	if errors.Is(err, unix.ETXTBSY) {
		return false, nil // a running program can only be replaced
	}
	if err != nil {
		return false, fmt.Errorf("open %s: %w", name, errors.Unwrap(err))
	}
	return true, errors.Join(v.replaceContent(f, h.Size, content), f.Close())
}

// replaceContent overwrites f. It first receives the content into a temporary file and reserves the disk space, so that
// a broken connection or a full disk leaves f unchanged.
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
		return fmt.Errorf("allocate disk space for the file: %w", err)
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

// Take is like [Files.Fill], but copies a folder or a file of this node. The source is not changed.
func (f *Files) Take(ctx context.Context, volume, source string) (wrote bool, err error) {
	resolved, err := filepath.EvalSymlinks(source) // as a bind mount does
	if err != nil {
		return false, err
	}
	parent, err := rootfs.Open(filepath.Dir(resolved))
	if err != nil {
		return false, err
	}
	defer parent.Close()
	name, nameInVolume := filepath.Base(resolved), filepath.Base(source)
	if parent.IsDir(name) {
		nameInVolume = "."
	}
	r, w := io.Pipe()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer r.Close()
	reading.Go(func() {
		w.CloseWithError(rootfs.WriteTar(w, func(to rootfs.Sink) error { return parent.Read(ctx, name, nameInVolume, nil, to) }))
	})
	return f.fill(ctx, volume, r, func() {}, false)
}

// fill unpacks an archive into a volume that is empty, or whose last fill was interrupted. ofProject says that the files
// come from a project's folder, and their version is then recorded. Files from a node may be a task's data, so they get
// no version, and no deploy will replace them.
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
			version, err = v.noteAllSent(ctx)
		}
		return errors.Join(err, v.noteGiven(version, time.Now()))
	})
	return wrote, err
}

// noteAllSent records that a deploy has sent all files of the volume, and returns their version. It does neither if
// they are too large to have one: no rollback could bring them back, so no deploy may remove them.
func (v opened) noteAllSent(ctx context.Context) (string, error) {
	files, version, err := survey(ctx, v.Root)
	if version == "" {
		return "", err
	}
	for _, f := range files {
		markSent(v.Root, f.Path, f.Sum, false)
		markImported(v.Root, f.Path)
	}
	v.noteOwners()
	return version, v.keepManifest(filetree.NewManifest(files))
}

// begin starts a fill by creating the marker file. It first deletes names, which an interrupted fill has left. That is
// safe, because no task starts with a volume until its fill has finished.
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

// setTop applies the owner and mode of the archive's entry "." to the volume's directory, which [rootfs.Root] would
// leave unchanged. It reports whether h is that entry.
func (v opened) setTop(h *tar.Header, _ io.Reader) (bool, error) {
	if path.Clean(h.Name) != "." || h.Typeflag != tar.TypeDir {
		return false, nil
	}
	return true, errors.Join(os.Chown(v.dir, h.Uid, h.Gid), os.Chmod(v.dir, h.FileInfo().Mode()))
}

// unpack writes an archive to a directory of the volume, and syncs it. Each entry is first offered to intercept, which
// returns true if it has handled the entry itself. received is called before the sync.
func (v opened) unpack(ctx context.Context, dir string, o rootfs.WriteOptions, archive io.Reader, received func(), intercept func(*tar.Header, io.Reader) (bool, error)) error {
	read := func(to rootfs.Sink) error {
		return rootfs.ReadTar(ctx, archive, func(h *tar.Header, content io.Reader) error {
			if handled, err := intercept(h, content); handled || err != nil {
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
