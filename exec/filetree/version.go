package filetree

// A project's folder that services write to becomes a volume. Later deploys bring it the user's edits (merge.go).
// To detect edits, a folder has a version: a hash of its files. The version ignores times and
// owners, which differ between checkouts, and directories, which a container's runtime makes for mount points.
//
// A deploy sends a [Question] to the node that has the volume, its home, and gets a [State] back. "Given" always means
// put into the volume by a deploy.

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
)

// File describes anything in a folder but a directory.
type File struct {
	Path string
	Size int64
	// Sum stands for the content and the mode. It is empty if the file was not read.
	Sum     string    `json:",omitzero"`
	Changed time.Time `json:",omitzero"`
}

// Sum returns [File.Sum] for a file's mode and content. The content of a link is its target. Only two permission bits
// count, executable by the owner and readable by all, because the others depend on each user's umask.
func Sum(mode fs.FileMode, content io.Reader) (string, error) {
	h := sha256.New()
	err := Copy(h, content)
	return modePrefix(mode) + hex.EncodeToString(h.Sum(nil)[:16]), err
}

// WithMode returns what [Sum] would have returned for the same content and another mode.
func WithMode(sum string, mode fs.FileMode) string {
	_, hash, _ := strings.Cut(sum, "-")
	return modePrefix(mode) + hash
}

func modePrefix(mode fs.FileMode) string {
	counted := mode.Type()
	if mode.IsRegular() {
		counted = mode & 0o104
	}
	return strconv.FormatUint(uint64(counted), 8) + "-"
}

// SameContent reports whether two results of [Sum] are for the same content, whatever the modes are.
func SameContent(a, b string) bool {
	_, hash, _ := strings.Cut(a, "-")
	return hash != "" && strings.HasSuffix(b, "-"+hash)
}

// IsExecutable reports whether a result of [Sum] is for a file that its owner may execute.
func IsExecutable(sum string) bool {
	return strings.HasPrefix(sum, "100-") || strings.HasPrefix(sum, "104-")
}

// Version returns the version of a folder with these files, in any order.
func Version(files []File) string { return NewManifest(files).Version() }

// VersionTarget returns the target path under which a service's secrets carry the files for a volume. The node unpacks
// them into the volume, so no container has this path.
func VersionTarget(volume string) string { return "/.skep-folders/" + volume }

// Question asks the home of a volume how that compares with a folder.
type Question struct {
	// Version is the folder's. If the volume was given that one, nothing more is looked at.
	Version string
	// Files asks for these files alone, of a volume that is too large to have a version. Those with
	// the same size are read.
	Files []File `json:",omitzero"`
	// Since asks that a volume which was filled without a record counts as given Version,
	// provided that it has exactly those files, and none has changed after this time.
	Since time.Time `json:",omitzero"`
	// Merge asks what Version would change in the volume. Manifest lists its files, as gzipped JSON. It may be
	// empty if a task with that version has started on the node.
	Merge    bool   `json:",omitzero"`
	Manifest []byte `json:",omitzero"`
	// Record asks that a volume without a version counts as given Version, provided that the merge has no edits.
	// Files that have changed after Since count as written by tasks.
	Record bool `json:",omitzero"`
	// Taken makes Record apply to a copy of a node's folder even if the merge has edits. The files that differ then
	// count as changed by tasks.
	Taken bool `json:",omitzero"`
}

// State is the answer to a [Question].
type State struct {
	// Given is the version that a deployment has last put into the volume, and Since is when. Given is
	// empty if the files had no version, and both are if that is not known.
	Given string
	Since time.Time `json:",omitzero"`
	// Version is that of the present files. It is empty if there are too many, or they were not looked at.
	Version string
	Files   []File `json:",omitzero"`
	// Change is the result of a merge. It is missing if the node cannot tell, or the volume has that version and
	// nothing of it was left out.
	Change *Change `json:",omitzero"`
}

// Unwritten reports whether a volume has only what a deployment has put there.
func (s State) Unwritten() bool {
	neverGiven := s.Since.IsZero()
	asGiven := s.Version != "" && s.Version == s.Given
	isEmpty := s.Version == Version(nil)
	return asGiven || (neverGiven && isEmpty)
}

// Claimable reports whether a volume may be recorded as having been given version. It is for a volume that an earlier
// version of Skep filled at the time filled, without recording anything. The volume must have exactly the files of that
// version, and none of them may have changed since.
func (s State) Claimable(version string, filled time.Time) bool {
	changed := slices.ContainsFunc(s.Files, func(f File) bool { return f.Changed.After(filled) })
	unrecorded := s.Since.IsZero()
	hasVersion := version != "" && s.Version == version
	return !filled.IsZero() && unrecorded && hasVersion && !changed
}
