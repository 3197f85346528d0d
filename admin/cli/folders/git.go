package folders

import (
	"bytes"
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"skep/exec/filetree"
)

// A checkout that lacks a file does not show whether somebody has deleted code, or whether the file is an upload that
// only one computer ever had. Git knows. Without git or a repository, the answer is that nothing is known to be code.

// gitPaths returns the paths that a command of git lists in a directory, or nil if it fails.
func gitPaths(ctx context.Context, dir string, args ...string) map[string]bool {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...).Output()
	if err != nil {
		return nil
	}
	paths := map[string]bool{}
	for name := range strings.SplitSeq(string(out), "\x00") {
		paths[name] = name != ""
	}
	return paths
}

// dir returns the directory to which the paths of the volume's files are relative.
func (v *volume) dir() string {
	if v.File {
		return filepath.Dir(v.Source)
	}
	return v.Source
}

// trackedIn returns the files that git tracks in a directory, or nil if it cannot tell.
func trackedIn(ctx context.Context, dir string) map[string]bool {
	return gitPaths(ctx, dir, "ls-files", "-z", "--recurse-submodules")
}

// isCommitted reports whether a node's content of an edited file is that of one of its last commits.
func isCommitted(ctx context.Context, e editedFile, describe describer) bool {
	if e.onDisk == "" {
		return false
	}
	dir, name := filepath.Dir(e.onDisk), "./"+filepath.Base(e.onDisk)
	for commit := range gitPaths(ctx, dir, "log", "-z", "--format=%H", "--max-count=20", "--", name) {
		if commit == "" {
			continue
		}
		content, err := exec.CommandContext(ctx, "git", "-C", dir, "cat-file", "blob", commit+":"+name).Output()
		if err != nil { // that commit has deleted it
			continue
		}
		sum, _ := filetree.Sum(0, bytes.NewReader(content))                               // bytes cannot fail
		theirs, _ := describe([]filetree.File{{Path: e.Path, Size: int64(len(content))}}) // after an error, it is not known
		if len(theirs) == 1 && filetree.SameContent(sum, theirs[0].Sum) {
			return true
		}
	}
	return false
}

// gitFacts returns what git says of the files of the version.
func (v *volume) gitFacts() *filetree.Ignore {
	facts := *v.travelling.ignore
	if v.Filled && !v.Takes() {
		facts.Created = v.Created.UTC()
	}
	if v.tracked == nil {
		return &facts
	}
	var names []string
	for _, f := range v.here.files {
		names = append(names, f.Path)
	}
	facts.Tracked = filetree.TrackedBits(names, v.tracked)
	return &facts
}

// maxDeleted limits the bytes of [filetree.Ignore.Deleted], which has to fit into a tar's header.
const maxDeleted = 500_000

// noteDeleted adds to the version those of some files that a commit has deleted, and reports whether there are any. The
// deploy that has sent them may not have said that git tracked them: for example, it came before their commit.
func (v *volume) noteDeleted(ctx context.Context, files []string) bool {
	if len(files) == 0 {
		return false
	}
	deleted := gitPaths(ctx, v.dir(), "log", "-z", "--format=", "--name-only", "--relative", "--no-renames", "--diff-filter=D", "--", ".")
	ignored := v.travelling.ignore.Matcher()
	size := 0
	v.travelling.ignore.Deleted = slices.DeleteFunc(slices.Clone(files), func(name string) bool {
		if !deleted[name] || ignored(name, false) {
			return true
		}
		size += len(name) + len(`"",`)
		return size > maxDeleted
	})
	return len(v.travelling.ignore.Deleted) > 0
}
