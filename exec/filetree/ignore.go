package filetree

import (
	"path"

	"github.com/git-pkgs/gitignore"
)

// Ignore has the .gitignore files that apply to a folder. Its paths are relative to the top of the checkout.
type Ignore struct {
	// Folder is the path of the folder itself.
	Folder string
	// Files has a directory's file before those of the directories in it.
	Files []IgnoreFile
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
