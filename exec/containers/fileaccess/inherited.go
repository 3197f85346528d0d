package fileaccess

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
	"skep/exec/rootfs"
)

// A version from a fresh clone lacks vendor, and runs with the one that an earlier version has left in the volume: it
// inherits those files. If the next version brings another vendor, a rollback needs them again, but no secret of the
// release has them. So the node keeps hard links to them for as long as it keeps that version's manifest.

// inheritedDir returns the directory with the files that a version has inherited.
func (v opened) inheritedDir(version string) string {
	return filepath.Join(filepath.Dir(v.manifests), "inherited", filepath.Base(v.manifestPath(version)))
}

// keepInherited keeps some files of the volume for its present version. If it has done so before, those files stay:
// after a crash in an update, the volume already has a part of the next version.
func (v opened) keepInherited(names []string) error {
	dir := v.inheritedDir(v.given().Given)
	kept, _ := os.ReadDir(filepath.Dir(dir)) // missing before the first
	for _, e := range kept {
		if _, err := os.Lstat(filepath.Join(v.manifests, e.Name())); errors.Is(err, fs.ErrNotExist) {
			_ = os.RemoveAll(filepath.Join(filepath.Dir(dir), e.Name())) // the next update tries again
		}
	}
	if _, err := os.Lstat(dir); err == nil || len(names) == 0 {
		return nil
	}
	unfinished := dir + ".new"
	if err := os.MkdirAll(unfinished, 0o700); err != nil {
		return err
	}
	if err := linkFiles(v.dir, unfinished, names); err != nil {
		return err
	}
	return os.Rename(unfinished, dir)
}

// withInherited returns the manifest of a version with the files that it has inherited, and their names.
func (v opened) withInherited(ctx context.Context, m filetree.Manifest, version string) (_ filetree.Manifest, names []string, _ error) {
	root, err := rootfs.Open(v.inheritedDir(version))
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil, nil
	}
	if err != nil {
		return m, nil, err
	}
	defer root.Close()
	files, _, err := survey(ctx, root)
	own := m.Sums
	isOwn := func(name string) bool { return own[name] != "" }
	m.Sums = maps.Clone(own)
	for _, f := range files {
		if !isOwn(f.Path) && !slices.ContainsFunc(slices.Collect(filetree.Parents(f.Path)), isOwn) {
			m.Sums[f.Path] = f.Sum
			names = append(names, f.Path)
		}
	}
	return m, names, err
}

// linkFiles gives files of one tree a second name in another. It follows no link out of either tree, and passes over a
// file that a task has removed meanwhile.
func linkFiles(from, to string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	source, err := os.OpenRoot(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenRoot(to)
	if err != nil {
		return err
	}
	defer target.Close()
	for _, name := range names {
		if err = linkFile(source, target, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func linkFile(source, target *os.Root, name string) error {
	from, err := source.OpenFile(path.Dir(name), unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer from.Close()
	if err = target.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	to, err := target.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer to.Close()
	return unix.Linkat(int(from.Fd()), path.Base(name), int(to.Fd()), path.Base(name), 0)
}
