package filetree

import (
	"cmp"
	"iter"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// A folder's volume has two authors: deploys bring the user's edits, and tasks write uploads, logs and databases. An
// edit is a difference between the version that the volume was last given and the next one. It may only replace or
// remove a file that is still as a deploy has sent it. If one edit cannot be made, none is: the files of a database
// fit only each other, and so do those of a program. A rollback is a merge whose next version is an earlier one.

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
	// Imported is set if the file is from the volume's first copy.
	Imported bool
	// Changed is the time of the file's last modification.
	Changed time.Time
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
	// LeftOut are the edits that do not count, because they are to ignored paths that are the tasks' data.
	LeftOut []string `json:",omitzero"`
	// Data has those paths: a directory if all of it is data, or else the file.
	Data []string `json:",omitzero"`
	// Stale are those of them that the volume has as an earlier deploy has sent them. They are probably not data.
	Stale []string `json:",omitzero"`
	// Spared are the files that the version has dropped, and that stay because they may be data. An ignored
	// directory of which the version has nothing stands for its files.
	Spared []string `json:",omitzero"`
	// Unversioned are the files that deploys have put into a directory such as vendor, if the next version has that
	// directory and the last one lacked it. It is empty if only ignored files change: these then complete the last version.
	Unversioned []string `json:"-"`
	// Guarded is always set. Without it, a client of 1.2.0 assumes that the node cannot merge safely, and withholds
	// changes.
	Guarded bool `json:",omitzero"`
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
	return "changes to " + folder + " are not deployed, because tasks have changed the same files: " + Some(conflicts)
}

// ConflictAdvice says how to end a conflict. It names no files: to ignore only those would let the other half of a
// database arrive.
const ConflictAdvice = "If those files are data, add all of the data to .gitignore (for example, a database's whole directory) and deploy again. " +
	"If they are code, copy the tasks' version from the volume into your checkout and deploy again"

// StaleWarning returns the warning for a folder whose merge has stale files.
func StaleWarning(folder string, stale []string) string {
	return "tasks have written to " + folder + ", so these files, which are listed in .gitignore, were not updated: " + Some(stale) +
		". If they are code or settings, put them into the image, or mount them separately with the x-skep option 'as: files'"
}

// SparedWarning returns the warning for a folder whose merge has spared files.
func SparedWarning(folder string, spared []string) string {
	text := "the volume of " + folder + " keeps paths that are not in the deployed version, because its tasks may need them: " + Some(spared)
	if !slices.ContainsFunc(spared, func(name string) bool { return !IsBuiltName(path.Base(name)) }) {
		return text // a fresh clone lacks vendor, and the tasks need it
	}
	return text + ". If one is no longer needed, delete it with 'skep exec SERVICE rm -r PATH'"
}

// Merge decides how a volume that was last given base gets to next.
func Merge(base, next Manifest, v Volume) Change {
	m := merger{
		sent: base.arrived(), next: next.Sums, volume: v, filledDirs: sync.OnceValue(next.filledDirs),
		rules: cmp.Or(next.Ignore, base.Ignore).Rules(), wasIgnored: base.Ignore.Matcher(),
		tracked: sync.OnceValue(base.tracked), writtenDirs: map[string]bool{}, dataDirs: map[string]bool{}, databaseDirs: map[string]bool{},
		change: Change{Guarded: true},
	}
	if next.Ignore != nil {
		m.deleted = slices.Sorted(slices.Values(next.Ignore.Deleted))
		m.recallBuilt(next.Ignore.Created)
	}
	m.names = sync.OnceValue(func() []string { return slices.Sorted(m.eachName) })
	var edited []string
	for name := range m.eachName {
		if MarksDatabase(name) {
			m.databaseDirs[m.rules.IgnoredDir(name)] = true
		}
		if m.sent[name] != m.next[name] || m.wasIgnored(name, false) {
			edited = append(edited, name)
		}
	}
	slices.Sort(edited)
	for _, name := range edited {
		m.judge(name)
	}
	c := &m.change
	for _, name := range c.Place {
		if m.isBlocked(name) {
			c.Conflicts = append(c.Conflicts, name)
		}
	}
	if !slices.ContainsFunc(slices.Concat(c.Place, c.Remove), func(name string) bool { return !m.rules.Ignores(name, false) }) {
		c.Unversioned = nil
	}
	for _, list := range []*[]string{&c.Conflicts, &c.Data, &c.Spared} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return m.change
}

// filledDirs returns the directories in which a version has more than a fresh clone may have.
func (m Manifest) filledDirs() map[string]bool {
	dirs, tracked := map[string]bool{}, m.tracked()
	for name := range m.Sums {
		if tracked[name] || IsPlaceholder(name) || mayBeCache(name) {
			continue
		}
		for dir := range Parents(name) {
			dirs[dir] = true
		}
	}
	return dirs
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
	// sent has the sums of the files that the last version has put into the volume, and next those of the next version.
	sent, next map[string]string
	// names are the paths of both, sorted. Like the other functions it takes time for each file, and most merges do
	// without it.
	names func() []string
	// filledDirs are those of the next version.
	filledDirs func() map[string]bool
	rules      *Rules
	// wasIgnored has the rules of the last version.
	wasIgnored Matcher
	// tracked has the files of the last version that git tracked, and is nil if that is not known.
	tracked func() map[string]bool
	// deleted is [Ignore.Deleted] of the next version, sorted.
	deleted []string
	volume  Volume
	// databaseDirs are the ignored directories in which either version has a database.
	databaseDirs map[string]bool
	// writtenDirs and dataDirs remember results that take a walk through a directory.
	writtenDirs, dataDirs map[string]bool
	change                Change
}

// eachName yields the paths of both versions, each once.
func (m *merger) eachName(yield func(string) bool) {
	for name := range m.sent {
		if !yield(name) {
			return
		}
	}
	for name := range m.next {
		if _, wasSent := m.sent[name]; !wasSent && !yield(name) {
			return
		}
	}
}

// isAsSent reports whether no task has made, changed or removed a file, whose sum in the last version is was.
func (f Found) isAsSent(was string) bool { return f.Sum == was || f.Sent != "" && f.Sum == f.Sent }

// judge adds one path to the change, if it is edited.
func (m *merger) judge(name string) {
	was, want := m.sent[name], m.next[name]
	wasIgnored := m.wasIgnored(name, false)
	ignored := m.rules.Ignores(name, false)
	if !ignored && wasIgnored {
		was = "" // it may have been left out so far
	}
	if was == want {
		return
	}
	have, c := m.volume.Look(name), &m.change
	asSent := have.isAsSent(was)
	switch {
	case have.Sum == want && (want == "" || asSent || ignored):
		// The volume has the edit already, for example after a crash halfway.
	case want == "":
		m.judgeRemoval(name, have)
	case have.Sum == want:
		c.Adopt = append(c.Adopt, name)
	case !asSent && (sameContent(want, was) || sameContent(want, have.Sent)):
		// Only the task has changed the content.
	case have.Adopted && !ignored && sameContent(want, have.Sent) && !sameContent(want, was):
		// The version is from before a checkout took over the task's change, and must not undo that.
		c.Conflicts = append(c.Conflicts, name)
	case ignored && m.dataAt(name) != "":
		c.LeftOut = append(c.LeftOut, name)
		c.Data = append(c.Data, m.dataAt(name))
		if asSent && have.Sum != "" && !m.isOfDatabase(name) {
			c.Stale = append(c.Stale, name)
		}
	case !asSent, m.isOfUsedDatabase(name):
		c.Conflicts = append(c.Conflicts, name)
	default:
		c.Place = append(c.Place, name)
	}
}

// judgeRemoval adds a file that the volume has, and that the next version has dropped.
func (m *merger) judgeRemoval(name string, have Found) {
	c := &m.change
	ignored := m.rules.Ignores(name, false)
	switch {
	case ignored && m.dataAt(name) != "":
		// A client leaves the tasks' data out of its versions.
	case ignored && m.lackedPath(name) != "":
		c.Spared = append(c.Spared, m.lackedPath(name))
	case have.Adopted && have.Sent == m.sent[name]:
		// Somebody had fetched a file that a task has made, such as an upload, into their checkout. Others lack it.
		c.Spared = append(c.Spared, name)
	case !m.isCode(name) && m.mayBeData(name, have):
		c.Spared = append(c.Spared, name)
	case !have.isAsSent(m.sent[name]), m.isOfUsedDatabase(name):
		c.Conflicts = append(c.Conflicts, name)
	default:
		c.Remove = append(c.Remove, name)
	}
}

// sameContent reports whether two sums differ at most in their modes.
func sameContent(a, b string) bool {
	_, contentA, _ := strings.Cut(a, "-")
	_, contentB, _ := strings.Cut(b, "-")
	return contentA == contentB
}

// lackedPath returns the ignored directory around an ignored file, or the file itself, if the next version has nothing
// of it. The version then comes from a fresh clone, which lacks vendor or .env without anybody having deleted them.
func (m *merger) lackedPath(name string) string {
	lacked := name
	for dir := range Parents(name) {
		if !m.rules.Ignores(dir, true) {
			break
		}
		if m.filledDirs()[dir] {
			return ""
		}
		lacked = dir
	}
	if m.rules.Ignores(".", true) {
		return ""
	}
	return lacked
}

// isOfUsedDatabase reports whether a file belongs to an SQLite database that a task has written to. The newest rows
// may be in the log alone, and a log that meets another database corrupts it. So these files count as one.
func (m *merger) isOfUsedDatabase(name string) bool {
	name = databaseOf(name)
	return slices.ContainsFunc(sqliteSuffixes(), func(suffix string) bool {
		part := m.volume.Look(name + suffix)
		return !part.isAsSent(m.sent[name+suffix]) || part.Adopted && IsState(name)
	})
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
