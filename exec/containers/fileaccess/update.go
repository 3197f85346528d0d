package fileaccess

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
	"skep/exec/rootfs"
	"skep/exec/volumes"
)

// A deploy turns a writable folder of a Compose project into a volume. If the user edits the folder and deploys again,
// the volume should get the new files, but data that a task has written must never be overwritten. So a volume is
// updated only while it has exactly the files that a deploy last gave it. A version is a hash of a folder's files
// (version.go).

// Update replaces the files of a volume with a version of its folder, before a task starts. It does nothing if the
// volume has been written to. packed is the archive of that version (package filetree), or nil if it has no files.
func (f *Files) Update(ctx context.Context, g volumes.Grant, version string, packed []byte) error {
	// Wait until the leader has confirmed that this node has the newest data. An old disk would look unwritten.
	if err := f.Volumes.Provide(ctx, g); err != nil {
		return err
	}
	return f.with(ctx, g.Name, true, func(v opened) error {
		if v.given().Given == version {
			return nil
		}
		staging := f.Volumes.Staging(g.Name)
		lock, err := os.Open(filepath.Dir(staging)) // the copy of an image's files into a new volume takes this lock, too
		if err != nil {
			return err
		}
		defer lock.Close()
		if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
			return err
		}
		if s, err := v.state(ctx); err != nil || !s.Unwritten() {
			return err
		}
		if err = v.update(ctx, staging, version, packed); err != nil {
			return fmt.Errorf("bring volume %s to the version of its folder: %w", g.Name, err)
		}
		return nil
	})
}

// update unpacks the new version into the directory staging, and then renames its files into the volume. All new files
// are on the disk before the volume is touched, so a full disk changes nothing. A crash among the renames leaves a
// volume that counts as written, and the next deploy lists the files that differ.
func (v opened) update(ctx context.Context, staging, version string, packed []byte) error {
	defer os.RemoveAll(staging)
	tree := filepath.Join(staging, filetree.Top)
	wanted, err := stage(ctx, staging, version, packed)
	if err != nil {
		return err
	}
	if err = v.sync(unix.Syncfs); err != nil {
		return err
	}
	// Check again: a running task may have written to the volume while we unpacked and synced.
	s, err := v.state(ctx)
	if err != nil || !s.Unwritten() {
		return err
	}
	root, err := os.OpenRoot(v.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	u := update{root: root, tree: tree, first: s.Since.IsZero() && packed != nil, unchanged: map[string]bool{}}
	for _, old := range s.Files {
		sum, stays := wanted[old.Path]
		u.unchanged[old.Path] = sum == old.Sum
		if stays {
			continue
		}
		// The new version lacks this file. Removing it loses nothing, because it is as a deploy has put it there.
		if err = u.remove(old.Path); err != nil {
			return err
		}
	}
	if err = fs.WalkDir(os.DirFS(tree), ".", u.place); err != nil {
		return err
	}
	if err = v.sync(unix.Syncfs); err != nil {
		return err
	}
	return v.noteGiven(version, time.Now())
}

// stage unpacks a version, and returns the sums of its files by their paths.
func stage(ctx context.Context, staging, version string, packed []byte) (map[string]string, error) {
	err := errors.Join(os.RemoveAll(staging), os.Mkdir(staging, 0o700))
	tree := filepath.Join(staging, filetree.Top)
	if err == nil && packed == nil {
		err = os.Mkdir(tree, 0o700)
	} else if err == nil {
		err = filetree.Unpack(staging, packed, &filetree.Usage{})
	}
	if err != nil {
		return nil, err
	}
	root, err := rootfs.Open(tree)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	files, got, err := survey(ctx, root)
	if err == nil && got != version {
		err = fmt.Errorf("the service's secrets do not have version %s: deploy it again with skep stack deploy", version)
	}
	sums := map[string]string{}
	for _, f := range files {
		sums[f.Path] = f.Sum
	}
	return sums, err
}

// update moves the files of a staged tree into a volume.
type update struct {
	root *os.Root // the volume
	tree string   // the directory with the new version
	// first is set if the volume has never had files. It then takes the owners of the tree, as from a fill.
	first bool
	// unchanged has the paths of the files that are the same in both versions.
	unchanged map[string]bool
}

// remove removes a file, and the directories that it leaves empty and the tree lacks.
func (u update) remove(name string) error {
	if err := u.root.Remove(name); err != nil {
		return err
	}
	dir := path.Dir(name)
	for dir != "." && u.removeUnwanted(dir) {
		dir = path.Dir(dir)
	}
	return nil
}

// removeUnwanted removes a directory if it is empty and the tree lacks it, and reports whether it did.
func (u update) removeUnwanted(dir string) bool {
	info, err := os.Lstat(filepath.Join(u.tree, dir))
	wanted := err == nil && info.IsDir()
	return !wanted && u.root.Remove(dir) == nil
}

// place moves one entry of the staged tree into the volume. It is an [fs.WalkDirFunc].
func (u update) place(name string, staged fs.DirEntry, err error) error {
	if err != nil || u.unchanged[name] {
		return err
	}
	info, err := staged.Info()
	if err != nil {
		return err
	}
	old, lstatErr := u.root.Lstat(name)
	dir, err := u.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	// The staged tree has the owners from the deploying machine, but an entrypoint may have changed those in
	// the volume. So an existing entry keeps its owner, and a new one gets the owner of its directory. Only
	// the volume's first files keep the staged owners.
	ownerFrom := old
	if u.first {
		ownerFrom = info
	} else if lstatErr != nil {
		if ownerFrom, err = dir.Stat(); err != nil {
			return err
		}
	}
	owner, _ := ownerFrom.Sys().(*syscall.Stat_t) // on Linux it is nothing else
	chown := func() error { return u.root.Lchown(name, int(owner.Uid), int(owner.Gid)) }
	switch {
	case staged.IsDir() && lstatErr == nil && !u.first:
		return nil
	case staged.IsDir():
		return errors.Join(u.root.MkdirAll(name, 0o700), chown(), u.root.Chmod(name, info.Mode().Perm()))
	case lstatErr == nil && old.IsDir(): // it has no files, or they would have been removed
		if err = u.root.Remove(name); err != nil {
			return err
		}
	}
	from := filepath.Join(u.tree, name)
	if err = os.Lchown(from, int(owner.Uid), int(owner.Gid)); err != nil {
		return err
	}
	return unix.Renameat(unix.AT_FDCWD, from, int(dir.Fd()), path.Base(name))
}
