package fileaccess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
	"skep/exec/rootfs"
	"skep/exec/volumes"
)

// A deploy turns a writable folder of a Compose project into a volume. If the user edits the folder and deploys again,
// the volume should get the new files, but data that a task has written must never be overwritten. [filetree.Merge]
// decides which files change, and this file changes them.

// Remember keeps the manifest of a version that a running task has. The volume may have got that version on another
// node, or from a release of Skep that kept no manifests.
func (f *Files) Remember(volume, version string, packed []byte) error {
	v := opened{name: volume, dir: f.Volumes.Path(volume), manifests: f.manifests(volume)} // no file of it is opened
	// The manifest of a first copy lacks what git says of the files, which only the archive has.
	if m, _ := v.manifest(version); m.Ignore != nil {
		return nil
	}
	scan, err := filetree.ScanTree(packed, version, v.index(), nil)
	if err != nil {
		return err
	}
	defer v.keepIndex(scan.Index)
	return v.keepManifest(scan.Manifest)
}

// Update brings a volume to a version of its folder, before a task starts. It does nothing if an edit meets a task's
// change. packed is the archive of that version (package filetree), or nil if it has no files.
func (f *Files) Update(ctx context.Context, g volumes.Grant, version string, packed []byte) error {
	return f.update(ctx, g, version, packed, nil)
}

// update is [Files.Update]. It follows p, which may be nil, if that still holds.
func (f *Files) update(ctx context.Context, g volumes.Grant, version string, packed []byte, p *plan) error {
	// Wait until the leader has confirmed that this node has the newest data. An old disk would look unwritten.
	if err := f.Volumes.Provide(ctx, g); err != nil {
		return err
	}
	return f.with(ctx, g.Name, true, func(v opened) error {
		if v.has(version) {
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
		if p == nil || !v.holds(ctx, p) {
			p, err = v.plan(ctx, version, packed)
		}
		if err == nil {
			err = v.update(filepath.Join(staging, "next"), p)
		}
		if err != nil {
			return fmt.Errorf("update volume %s to the deployed version of its directory: %w", g.Name, err)
		}
		return nil
	})
}

// update unpacks the edited files into the directory staging, and then renames them into the volume. They
// are on the disk before the volume is touched, so a full disk changes nothing. After a crash among the renames, the
// next start of a task makes the remaining ones, or undoes them (begun.go).
func (v opened) update(staging string, p *plan) error {
	if err := v.keepEncoded(p.version, p.manifest); err != nil || len(p.expected.Conflicts) > 0 {
		return err
	}
	defer v.keepIndex(p.index) // last, so that no sync waits for it
	defer os.RemoveAll(staging)
	tree := filepath.Join(staging, filetree.Top)
	if err := stage(staging, p); err != nil {
		return err
	}
	_ = v.keepInherited(p.expected.Unversioned) // without them a rollback leaves that directory alone, and says so
	if err := errors.Join(linkFiles(v.inheritedDir(p.version), tree, p.inherited), v.sync(unix.Syncfs)); err != nil {
		return err
	}
	for _, name := range p.unmarked {
		if marksOf(v.Root, name).Sent == "" {
			markSent(v.Root, name, p.base.Sums[name], false)
		}
	}
	// Merge again: a running task may have written to the volume while we unpacked and synced.
	change := filetree.Merge(p.base, p.next, newView(v.Root))
	switch {
	case len(change.Conflicts) > 0:
		return nil
	case slices.ContainsFunc(change.Place, p.lacks):
		p.stageAll() // it then lacks nothing, so this happens only once
		return v.update(staging, p)
	}
	return v.commit(tree, p, change)
}

// commit makes a change with the files in tree, and records the new version.
func (v opened) commit(tree string, p *plan, change filetree.Change) error {
	root, err := os.OpenRoot(v.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	u := update{root: root, tree: tree, first: p.packed != nil && v.isNew(), ignored: p.next.Ignore.Matcher()}
	if err = v.noteBegun(p.version); err != nil {
		return err
	}
	if err = u.apply(change); err != nil {
		return err
	}
	if u.first {
		v.noteOwners()
	}
	for _, name := range change.Adopt {
		markSent(v.Root, name, cmp.Or(p.base.Sums[name], p.next.Sums[name]), true)
	}
	if err = v.sync(unix.Syncfs); err != nil {
		return err
	}
	return v.noteGiven(p.version, time.Now())
}

// isNew reports whether the volume has never had files.
func (v opened) isNew() bool {
	for range newView(v.Root).Below(".") {
		return false
	}
	return v.given().Since.IsZero()
}

// stage unpacks the excerpt of a plan, and marks its files as sent.
func stage(staging string, p *plan) error {
	err := errors.Join(os.RemoveAll(staging), os.Mkdir(staging, 0o700))
	tree := filepath.Join(staging, filetree.Top)
	if err == nil && p.packed == nil {
		err = os.Mkdir(tree, 0o700)
	} else if err == nil {
		err = filetree.Unpack(staging, p.excerpt, &filetree.Usage{})
	}
	if err != nil {
		return err
	}
	root, err := rootfs.Open(tree)
	if err != nil {
		return err
	}
	defer root.Close()
	for name, sum := range p.staged {
		markSent(root, name, sum, false)
	}
	return nil
}

// update moves the files of a staged tree into a volume.
type update struct {
	root *os.Root // the volume
	tree string   // has the edited files of the new version, and all its directories
	// first is set if the volume has never had files. It then takes the owners of the tree, as from a fill.
	first   bool
	ignored filetree.Matcher
}

// apply makes the edits. It also makes the tree's directories that git does not ignore, since they may be empty.
func (u update) apply(change filetree.Change) error {
	for _, name := range change.Remove {
		if err := u.remove(name); err != nil {
			return err
		}
	}
	needed := map[string]bool{".": true}
	for _, name := range change.Place {
		needed[name] = true
		for dir := range filetree.Parents(name) {
			needed[dir] = true
		}
	}
	return fs.WalkDir(os.DirFS(u.tree), ".", func(name string, staged fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case needed[name], staged.IsDir() && (u.first || !u.ignored(name, true)):
			return u.place(name, staged)
		case staged.IsDir():
			return fs.SkipDir
		}
		return nil
	})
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

// place moves one entry of the staged tree into the volume.
func (u update) place(name string, staged fs.DirEntry) error {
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
	case staged.IsDir() && lstatErr == nil && !old.IsDir():
		return fs.SkipDir // a task has put something else there, and no edit is below it
	case staged.IsDir() && lstatErr == nil && !u.first:
		return nil
	case staged.IsDir():
		return errors.Join(u.root.MkdirAll(name, 0o700), chown(), u.root.Chmod(name, info.Mode().Perm()))
	case lstatErr == nil && old.IsDir(): // it has no files, or the merge would have had a conflict
		if err = u.root.RemoveAll(name); err != nil {
			return err
		}
	}
	from := filepath.Join(u.tree, name)
	if err = os.Lchown(from, int(owner.Uid), int(owner.Gid)); err != nil {
		return err
	}
	return unix.Renameat(unix.AT_FDCWD, from, int(dir.Fd()), path.Base(name))
}
