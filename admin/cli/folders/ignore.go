package folders

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/plaintext"
)

// maxIgnoreFile limits the bytes of a .gitignore. A tar's header, in which it is sent, can have no more.
const maxIgnoreFile = 1 << 20

// readIgnore returns the .gitignore files that apply to a folder: those in it, and those above it up to the top of the
// repository or, without one, of the project. One that cannot be read ignores nothing, and one that is too large is an
// error. The result is never nil.
func readIgnore(folder, project string, isFile bool) (_ *filetree.Ignore, tooLarge error) {
	if isFile {
		folder = filepath.Dir(folder)
	}
	above := dirsAbove(folder, project)
	rules := &filetree.Ignore{Folder: mounts.Below(folder, above[0])}
	ignored := rules.Matcher()
	add := func(dir, file string) {
		text, err := plaintext.ReadFile(filepath.Join(dir, file), maxIgnoreFile)
		if errors.Is(err, plaintext.ErrTooLarge) {
			tooLarge = err
		}
		if err == nil {
			rules.Files = append(rules.Files, filetree.IgnoreFile{Dir: mounts.Below(dir, above[0]), Text: string(plaintext.Normalize(text))})
			ignored = rules.Matcher()
		}
	}
	add(above[0], ".git/info/exclude")
	for _, dir := range above {
		add(dir, ".gitignore")
	}
	_ = fs.WalkDir(os.DirFS(folder), ".", func(name string, d fs.DirEntry, err error) error { // which returns no error
		switch isInnerDir := err == nil && d.IsDir() && name != "."; {
		case isInnerDir && (isFile || d.Name() == ".git" || ignored(name, true)):
			return fs.SkipDir
		case isInnerDir:
			add(filepath.Join(folder, name), ".gitignore")
		}
		return nil
	})
	return rules, tooLarge
}

// dirsAbove returns the directories from the top of the checkout down to a folder.
func dirsAbove(folder, project string) (dirs []string) {
	for dir := folder; !slices.Contains(dirs, dir); dir = filepath.Dir(dir) {
		dirs = slices.Insert(dirs, 0, dir)
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return dirs
		}
	}
	if i := slices.Index(dirs, project); i >= 0 {
		return dirs[i:]
	}
	return []string{folder}
}

// ignoredIn returns the topmost paths in a folder that git ignores, and that have files. A fresh clone lacks them.
func ignoredIn(a archive, ignored filetree.Matcher) (paths []string) {
	const most = 64
	if ignored(".", true) {
		return nil // a checkout has all of it or nothing
	}
	_ = fs.WalkDir(os.DirFS(a.source), ".", func(name string, d fs.DirEntry, err error) error { // packing reports what cannot be read
		if err != nil || len(paths) == most {
			return fs.SkipAll
		}
		travels := !a.skip(name, d.IsDir()) && !slices.Contains(a.hollow, name) && !isLitter(d.Name())
		if travels && !ignored(name, d.IsDir()) {
			return nil
		}
		if here, _ := look(filepath.Join(a.source, name)); travels && here.HasFiles() {
			paths = append(paths, name)
		}
		if d.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	return paths
}

// isLitter reports whether a name is one that editors, desktops and test runs leave behind, and no service misses.
func isLitter(name string) bool {
	return slices.ContainsFunc([]string{"__pycache__", ".*_cache", ".DS_Store", ".idea", ".vscode", "*.pyc", "*.log", "*.swp", "*~"}, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, name) // the patterns are valid
		return matches
	})
}
