package filetree

import (
	"path"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/gitignore"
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
	var patterns []gitignore.Pattern
	for _, f := range i.Files {
		for line := range strings.Lines(f.Text) {
			if line = strings.TrimRight(line, "\r\n"); strings.TrimSpace(line) != "" && line[0] != '#' {
				patterns = append(patterns, gitignore.ParsePattern(line, elements(f.Dir)))
			}
		}
	}
	matcher := gitignore.NewMatcher(patterns)
	return func(name string, isDir bool) bool { return matcher.Match(elements(path.Join(i.Folder, name)), isDir) }
}

func elements(name string) []string {
	if name == "" || name == "." {
		return nil
	}
	return strings.Split(name, "/")
}
