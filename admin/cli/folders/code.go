package folders

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/admin/mounts"
	"skep/exec/filetree"
)

// A bind mount may have code, which a program reads at its start, or data such as a database or a library of media. Only
// new code is a reason to restart a task. This file tells the two apart, without walking through the data.

// boundCode lists the code files of a bind mount, under their paths on the node.
type boundCode struct {
	*mounts.Path
	files []localFile
	// isWritten is set if a task may write there.
	isWritten bool
	// isGuess is set if the files may be data, so that a change only causes a warning.
	isGuess bool
}

// codeOf returns the code of a bind mount. That is a file which is mounted by itself, and in a directory the files that
// git tracks. Where tasks write, they must also be as git has them. Elsewhere, a directory such as vendor counts too.
func codeOf(ctx context.Context, in mounts.Input, m *mounts.Path, isWritten bool) boundCode {
	c := boundCode{Path: m, isWritten: isWritten}
	var isCode filetree.Matcher
	switch tracked := trackedIn(ctx, m.Source); {
	case !m.Here.Dir:
		c.isGuess = isWritten && in.Swarm.Restricted // an operator cannot see whether the task has written it
	case tracked != nil:
		isCode = c.matchTracked(ctx, tracked)
	case isWritten && m.NodePath == filepath.ToSlash(m.Source): // the node's own directory, which may be a database's
		return c
	default:
		isCode, c.isGuess = c.matchWithoutGit(in.Checkout.Dir)
	}
	skip := func(rel string, isDir bool) bool {
		return isGit(rel, isDir) || isLitter(path.Base(rel)) || !isCode(rel, isDir)
	}
	here, size, _ := archive{source: m.Source, top: m.NodePath, skip: skip}.stat() // after an error, the files so far count
	if isMedia := c.isGuess && (size > filetree.MaxSize || here.entries >= maxOwnEntries); !isMedia {
		c.files = slices.DeleteFunc(here.files, func(f localFile) bool { return filetree.IsState(f.Path) || filetree.IsPlaceholder(f.Path) })
	}
	return c
}

func (c boundCode) matchTracked(ctx context.Context, tracked map[string]bool) filetree.Matcher {
	if c.isWritten {
		for name := range gitPaths(ctx, c.Source, "ls-files", "-z", "--modified") {
			delete(tracked, name)
		}
	}
	dirs := map[string]bool{}
	for name := range tracked {
		for dir := range filetree.Parents(name) {
			dirs[dir] = true
		}
	}
	return func(rel string, _ bool) bool { return tracked[rel] || dirs[rel] || c.isBuilt(rel) }
}

// matchWithoutGit takes the files that no .gitignore names for code. That is certain enough in a repository, as in a CI
// job whose image lacks git. Outside of one, the first files of the directory are a guess.
func (c boundCode) matchWithoutGit(project string) (_ filetree.Matcher, isGuess bool) {
	if _, err := os.Lstat(filepath.Join(dirsAbove(c.Source, project)[0], ".git")); err == nil {
		rules, _ := readIgnore(c.Source, project, false) // without a rule, more files count
		ignored := rules.Matcher()
		return func(rel string, isDir bool) bool { return !ignored(rel, isDir) || c.isBuilt(rel) }, false
	}
	entries := 0
	return func(string, bool) bool {
		entries++
		return entries <= maxOwnEntries
	}, true
}

// isBuilt reports whether a path is in a directory such as vendor, which no task can have installed.
func (c boundCode) isBuilt(rel string) bool {
	names := strings.Split(path.Join(filepath.Base(c.Source), rel), "/")
	return !c.isWritten && slices.ContainsFunc(names, filetree.IsBuiltName) && !filetree.InCache(rel)
}

// changedSince returns the files that have changed on a node after some time, and have this checkout's content there.
func (c boundCode) changedSince(since time.Time, describe describer) (changed []editedFile) {
	var newer []localFile
	err := compareEach(c.files, describe, withoutSum, func(f localFile, theirs filetree.File, _ bool) {
		if theirs.Changed.After(since) {
			newer = append(newer, f)
			changed = append(changed, editedFile{localFile: f, theirs: theirs.Changed})
		}
	})
	differing, editsErr := edits(newer, describe, func(localFile, time.Time) bool { return true })
	if err != nil || editsErr != nil { // compareBinds reports a node that cannot be asked
		return nil
	}
	paths := slices.Sorted(slices.Values(pathsOf(differing)))
	return slices.DeleteFunc(changed, func(e editedFile) bool {
		_, differs := slices.BinarySearch(paths, e.Path)
		return differs
	})
}

// versionOf returns a hash of a service's code. A large file counts by its size.
func versionOf(code []boundCode) string {
	var files []filetree.File
	for _, c := range code {
		for _, f := range c.files {
			sum := strconv.FormatInt(f.Size, 10)
			if f.Size <= maxSummedFile {
				f.mode &= os.ModeType // permissions depend on the checkout
				sum, _ = f.sum()      // a file that cannot be read has none
			}
			files = append(files, filetree.File{Path: f.Path, Sum: sum})
		}
	}
	return filetree.Version(files)
}
