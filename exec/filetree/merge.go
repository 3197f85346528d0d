package filetree

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
)

// A folder's volume has two authors: deploys bring the user's edits, and tasks write uploads, logs and databases. An
// edit is a difference between the version that the volume was last given and the next one. It may only replace or
// remove a file that is still as a deploy has sent it. If one edit cannot be made, none is: the files of a database
// fit only each other, and so do those of a program. A rollback is a merge whose next version is an earlier one.

// MergeLevel is the format level from which a node merges. An earlier one changes no volume that a task has written to.
const MergeLevel = 6

// Volume is what [Merge] needs to know of a volume. Neither method follows a link.
type Volume interface {
	// Look describes one path.
	Look(name string) Found
	// Below returns the paths of all that is below a directory, except directories.
	Below(dir string) iter.Seq[string]
}

// Found describes a path of a volume. It is zero if nothing is there.
type Found struct {
	Dir bool
	// Sum is the file's [File.Sum], or [Unreadable].
	Sum string
	// Sent is the sum that the file had when a deploy put it there, if the file has a record of that.
	Sent string
	// Adopted is set if a task has written the file, and a deploy has only come with the same content since.
	Adopted bool
}

// Unreadable is the sum of what no deploy can have sent, such as a socket or a huge file.
const Unreadable = "unreadable"

// Change is the result of a [Merge]. Its paths are sorted.
type Change struct {
	// Place and Remove are the edits.
	Place, Remove []string `json:",omitzero"`
	// Adopt are the edited files to which a task has given the same content. Later versions may replace them.
	Adopt []string `json:",omitzero"`
	// Conflicts are the edits that meet a task's change. If there is one, nothing may be changed.
	Conflicts []string `json:",omitzero"`
	// LeftOut are the edits that do not count, because .gitignore names them and a task has written to the volume.
	LeftOut []string `json:",omitzero"`
	// Stale are those of them that the volume has as an earlier deploy has sent them. They are probably not data.
	Stale []string `json:",omitzero"`
	// Spared are the files that the version has dropped, and that stay because a task has made them.
	Spared []string `json:",omitzero"`
}

// MaxNamed is how many files a message names.
const MaxNamed = 8

// Some joins the first paths for a message.
func Some(paths []string) string {
	if len(paths) > MaxNamed {
		return strings.Join(paths[:MaxNamed], ", ") + " and more"
	}
	return strings.Join(paths, ", ")
}

// Withheld returns the sentence for a folder whose merge has conflicts.
func Withheld(folder string, conflicts []string) string {
	return "no edit of " + folder + " arrives, because tasks have changed the same files: " + Some(conflicts)
}

// ConflictAdvice says how to end a conflict. It names no files: to ignore only those would let the other half of a
// database arrive.
const ConflictAdvice = "If those files are data, name all of it in .gitignore, such as a database's whole folder, and deploy. " +
	"If they are code, fetch the tasks' version from the volume into your checkout, and deploy that"

// StaleWarning returns the warning for a folder whose merge has stale files.
func StaleWarning(folder string, stale []string) string {
	return "tasks have written to " + folder + ", so these files, which .gitignore names, stay as they were: " + Some(stale) +
		". If they are code or settings, put them into the image, or give them a mount of their own with x-skep's as: files"
}

// Merge decides how a volume that was last given base gets to next.
func Merge(base, next Manifest, v Volume) Change {
	m := merger{
		base: base.Sums, next: next.Sums, volume: v, nextDirs: map[string]bool{},
		ignored: cmp.Or(next.Ignore, base.Ignore).Matcher(), wasIgnored: base.Ignore.Matcher(),
		written: sync.OnceValue(func() bool { return isWritten(base, v) }),
	}
	for name := range next.Sums {
		for dir := range Parents(name) {
			m.nextDirs[dir] = true
		}
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(base.Sums)), maps.Keys(next.Sums))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		m.judge(name)
	}
	for _, name := range m.change.Place {
		if m.isBlocked(name) {
			m.change.Conflicts = append(m.change.Conflicts, name)
		}
	}
	slices.Sort(m.change.Conflicts)
	return m.change
}

// Parents returns the directories that contain a relative path, the innermost first and without ".".
func Parents(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dir := path.Dir(name); dir != "." && dir != "/" && yield(dir); {
			dir = path.Dir(dir)
		}
	}
}

type merger struct {
	base, next          map[string]string
	nextDirs            map[string]bool
	ignored, wasIgnored Matcher
	volume              Volume
	// written reads the whole volume, so it is called only if the answer matters.
	written func() bool
	change  Change
}

// isAsSent reports whether no task has made, changed or removed a file, whose sum in the last version is was.
func (f Found) isAsSent(was string) bool { return f.Sum == was || f.Sent != "" && f.Sum == f.Sent }

// judge adds one path to the change, if it is edited.
func (m *merger) judge(name string) {
	was, want := m.base[name], m.next[name]
	ignored := m.ignored(name, false)
	if !ignored && m.wasIgnored(name, false) {
		was = "" // it may have been left out so far
	}
	if was == want {
		return
	}
	have, c := m.volume.Look(name), &m.change
	removes, asSent := want == "", have.isAsSent(was)
	switch {
	case have.Sum == want && (removes || asSent || ignored):
		// The volume has the edit already, for example after a crash halfway.
	case have.Sum == want:
		c.Adopt = append(c.Adopt, name)
	case !asSent && !removes && (sameContent(want, was) || sameContent(want, have.Sent)):
		// Only the task has changed the content.
	case have.Adopted && !ignored && sameContent(want, have.Sent):
		// The version is from before a checkout took over the task's change, and must not undo that.
		c.Conflicts = append(c.Conflicts, name)
	case removes && have.Adopted && have.Sent == was:
		// Somebody had fetched a file that a task has made, such as an upload, into their checkout. Others lack it.
		c.Spared = append(c.Spared, name)
	case removes && ignored && (m.lacksWhole(name) || m.written()):
	case ignored && m.written():
		c.LeftOut = append(c.LeftOut, name)
		if asSent && have.Sum != "" {
			c.Stale = append(c.Stale, name)
		}
	case !asSent, m.isOfUsedDatabase(name):
		c.Conflicts = append(c.Conflicts, name)
	case removes:
		c.Remove = append(c.Remove, name)
	default:
		c.Place = append(c.Place, name)
	}
}

// sameContent reports whether two sums differ at most in their modes.
func sameContent(a, b string) bool {
	_, contentA, _ := strings.Cut(a, "-")
	_, contentB, _ := strings.Cut(b, "-")
	return contentA == contentB
}

// lacksWhole reports whether the next version has nothing of the ignored directory that contains an ignored file. It
// then comes from a fresh clone, which lacks vendor or .env without anybody having deleted them.
func (m *merger) lacksWhole(name string) bool {
	for dir := range Parents(name) {
		if m.nextDirs[dir] && m.ignored(dir, true) {
			return false
		}
	}
	return !m.ignored(".", true)
}

// isOfUsedDatabase reports whether a file belongs to an SQLite database that a task has written to. The newest rows
// may be in the log alone, and a log that meets another database corrupts it. So these files count as one.
func (m *merger) isOfUsedDatabase(name string) bool {
	suffixes := []string{"", "-wal", "-shm", "-journal"}
	for _, suffix := range suffixes {
		name = strings.TrimSuffix(name, suffix)
	}
	return slices.ContainsFunc(suffixes, func(suffix string) bool {
		part := m.volume.Look(name + suffix)
		return !part.isAsSent(m.base[name+suffix]) || part.Adopted && IsState(name)
	})
}

// IsState reports whether the name of a file says that a program keeps its state in it.
func IsState(name string) bool {
	return path.Base(name) == "acme.json" || slices.Contains(strings.Fields(".db .sqlite .sqlite3 .bolt .rdb .aof .log"), strings.ToLower(path.Ext(name)))
}

// isBlocked reports whether a file that stays is in the way of a new one: in the place of one of its directories, or
// in a directory that has its name.
func (m *merger) isBlocked(name string) bool {
	stays := func(other string) bool {
		_, removed := slices.BinarySearch(m.change.Remove, other)
		return !removed
	}
	for dir := range Parents(name) {
		if m.volume.Look(dir).Sum != "" && stays(dir) {
			return true
		}
	}
	if m.volume.Look(name).Dir {
		for inner := range m.volume.Below(name) {
			if stays(inner) {
				return true
			}
		}
	}
	return false
}

// isWritten reports whether a task has made, changed or removed any file of a volume.
func isWritten(base Manifest, v Volume) bool {
	for _, names := range []iter.Seq[string]{v.Below("."), maps.Keys(base.Sums)} {
		for name := range names {
			if have := v.Look(name); have.Adopted || !have.isAsSent(base.Sums[name]) {
				return true
			}
		}
	}
	return false
}
