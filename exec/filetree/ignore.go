package filetree

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/git-pkgs/gitignore"
)

// Ignore is what git says of a folder: which paths it ignores, and which files it tracks.
type Ignore struct {
	// Folder is the path of the folder itself. Like those in Files, it is relative to the top of the checkout.
	Folder string
	// Files has a directory's file before those of the directories in it.
	Files []IgnoreFile
	// Tracked has a bit for each file of the version, in the order of their paths, because a tar's header has no space
	// for a list. It is empty if the folder is in no repository, and a stored version may not have it.
	Tracked []byte `json:",omitzero"`
	// Deleted are files of the volume that git's history has, and the version lacks.
	Deleted []string `json:",omitzero"`
	// Created is when the volume was created, if a checkout has filled it. No task has written an older file.
	Created time.Time `json:",omitzero"`
}

// TrackedBits returns [Ignore.Tracked] for the files of a version.
func TrackedBits(names []string, tracked map[string]bool) []byte {
	bits := make([]byte, len(names)/8+1)
	for i, name := range slices.Sorted(slices.Values(names)) {
		if tracked[name] {
			bits[i/8] |= 1 << (i % 8)
		}
	}
	return bits
}

// IgnoreFile is the .gitignore of a directory.
type IgnoreFile struct{ Dir, Text string }

// Matcher reports whether git ignores a path, which is relative to the folder.
type Matcher func(name string, isDir bool) bool

// Matcher parses the files. i may be nil, and then ignores nothing.
func (i *Ignore) Matcher() Matcher {
	if i == nil || len(i.Files) == 0 {
		return func(string, bool) bool { return false }
	}
	matcher := gitignore.New("")
	for _, f := range i.Files {
		matcher.AddPatterns([]byte(f.Text), f.Dir)
	}
	return func(name string, isDir bool) bool {
		name = path.Join(i.Folder, name)
		isCheckout := name == "" || name == "."
		return !isCheckout && matcher.MatchPath(name, isDir)
	}
}

// Rules answers questions about the ignored directories of a folder. It is not safe for concurrent use.
type Rules struct {
	Ignores Matcher
	folder  string
	// outermost has the result of IgnoredDir for the files of each directory so far.
	outermost map[string]string
}

// Rules parses the files. i may be nil.
func (i *Ignore) Rules() *Rules {
	r := &Rules{Ignores: i.Matcher(), outermost: map[string]string{}}
	if i != nil {
		r.folder = i.Folder
	}
	return r
}

// IgnoredDir returns the outermost ignored directory that contains a path. That is "." if git ignores the whole folder,
// and "" if there is none.
func (r *Rules) IgnoredDir(name string) string {
	dir := path.Dir(name)
	found, known := r.outermost[dir]
	if known {
		return found
	}
	if dir != "." {
		found = r.IgnoredDir(dir)
	}
	// A pattern such as vendor/* leaves the directory itself to git, and ignores whatever appears in it.
	// With /* and a list of exceptions that is true of the whole folder, in which vendor is still a directory of its own.
	isOutermost := found == "" || found == "." && r.IsBuilt(dir) && !r.Ignores(".", true)
	if isOutermost && (r.Ignores(dir, true) || r.Ignores(path.Join(dir, "any name"), false)) {
		found = dir
	}
	r.outermost[dir] = found
	return found
}

// IsBuilt reports whether an ignored directory has a name that package managers and build tools give to their output.
func (r *Rules) IsBuilt(dir string) bool {
	return dir != "" && IsBuiltName(path.Base(path.Join(r.folder, dir)))
}

// IsBuiltName is [Rules.IsBuilt] for the last element of a path.
func IsBuiltName(name string) bool {
	const names = "vendor node_modules bower_components venv .venv site-packages dist build _build .next .nuxt .output .svelte-kit"
	return slices.Contains(strings.Fields(names), name)
}
