package filetree

import (
	"path"
	"slices"
	"strings"
	"time"
)

// Git ignores two kinds of paths: code that a tool installs, such as vendor, and data, such as uploads or a database.
// New code needs the first kind, and the second must not get a laptop's files. A checkout also has files that git
// neither tracks nor ignores, which may be a draft or the uploads of an earlier server. This file tells code from data.

// dataAt returns the path that makes an ignored file data: its directory, or the file itself. It returns "" if the
// file is sent with the code.
func (m *merger) dataAt(name string) string {
	dir := m.rules.IgnoredDir(name)
	switch {
	case !m.isWritten("."):
		return ""
	case dir == "":
		return name
	case m.isDataDir(dir):
		return dir
	case m.rules.IsBuilt(dir):
		// A library may keep its cache among its own files.
		if mayBeCache(name) && m.isTouched(name) || InCache(name) && m.hasWrittenFile(path.Dir(name)) {
			return name
		}
	case IsState(databaseOf(name)):
		// Tasks that have only read a database so far must not get that of a laptop.
		return name
	}
	return ""
}

// isDataDir reports whether all of an ignored directory is data.
func (m *merger) isDataDir(dir string) bool {
	is, known := m.dataDirs[dir]
	if known {
		return is
	}
	if m.rules.IsBuilt(dir) {
		is = slices.ContainsFunc(m.namesBelow(dir), m.isInstalledByTask)
	} else {
		is = m.databaseDirs[dir] || m.isWritten(dir)
	}
	m.dataDirs[dir] = is
	return is
}

// isOfDatabase reports whether an ignored file is certainly data, so that nobody expects it to be sent.
func (m *merger) isOfDatabase(name string) bool {
	dir := m.rules.IgnoredDir(name)
	return !m.rules.IsBuilt(dir) && (IsState(databaseOf(name)) || dir != "" && m.databaseDirs[dir])
}

// isInstalledByTask reports whether an edit in a directory such as vendor meets a task's change. The tasks then install
// that directory themselves, and two installations must not be mixed.
func (m *merger) isInstalledByTask(name string) bool {
	was, want := m.sent[name], m.next[name]
	if was == want || mayBeCache(name) {
		return false
	}
	have := m.volume.Look(name)
	return have.Sum != want && !have.isAsSent(was)
}

// recallBuilt adds to m.sent what deploys have put into the directories such as vendor that the next version has, and the
// last one lacked, for example because it came from a clone. A large first copy has left no record on its files, but
// they are older than the volume, which was created at the given time.
func (m *merger) recallBuilt(created time.Time) {
	dirs := map[string]bool{}
	for name := range m.next {
		if dir := m.rules.IgnoredDir(name); m.rules.IsBuilt(dir) {
			dirs[dir] = true
		}
	}
	for name := range m.sent {
		if m.rules.IsBuilt(m.rules.IgnoredDir(name)) && !IsPlaceholder(name) {
			delete(dirs, m.rules.IgnoredDir(name))
		}
	}
	for dir := range dirs {
		if !m.volume.Look(dir).Dir {
			continue
		}
		for name := range m.volume.Below(dir) {
			switch have := m.volume.Look(name); {
			case have.Sent != "":
				m.sent[name] = have.Sent
			case have.Changed.Before(created):
				m.sent[name] = have.Sum
			case m.next[name] == "":
				continue
			default: // it has no record, but the last version runs with it, so a rollback must not delete it
			}
			m.change.Unversioned = append(m.change.Unversioned, name)
		}
	}
}

// isCode reports whether a file that the next version has dropped is known to be code.
func (m *merger) isCode(name string) bool {
	if m.rules.Ignores(name, false) {
		return m.rules.IsBuilt(m.rules.IgnoredDir(name))
	}
	_, deletedInGit := slices.BinarySearch(m.deleted, name)
	return m.tracked()[name] || deletedInGit || m.isReplaced(name)
}

// isReplaced reports whether the next version has a directory in the place of a file, or a file in the place of one of
// its directories. That is an edit, and not a file that a checkout happens to lack.
func (m *merger) isReplaced(name string) bool {
	inNext := func(other string) bool { return m.next[other] != "" }
	return slices.ContainsFunc(m.namesBelow(name), inNext) || slices.ContainsFunc(slices.Collect(Parents(name)), inNext)
}

// mayBeData reports whether a file that is not known to be code has to stay. A folder that no task has written to follows
// the checkout. But untracked files of its first copy are probably an earlier server's uploads, which a clone lacks.
func (m *merger) mayBeData(name string, have Found) bool {
	isUntracked := m.tracked() != nil && !m.rules.Ignores(name, false)
	return have.Imported && isUntracked || m.isWritten(".")
}

// isWritten reports whether a task has made, changed or removed any file at or below a path. It may read all of them.
func (m *merger) isWritten(dir string) bool {
	written, known := m.writtenDirs[dir]
	if known {
		return written
	}
	top := m.volume.Look(dir)
	written = top.Sum != "" && m.isTouched(dir)
	if top.Dir {
		for name := range m.volume.Below(dir) {
			if written = m.isTouched(name); written {
				break
			}
		}
	}
	written = written || slices.ContainsFunc(m.namesBelow(dir), m.isTouched)
	m.writtenDirs[dir] = written
	return written
}

// hasWrittenFile is like isWritten, but without the directories in dir.
func (m *merger) hasWrittenFile(dir string) bool {
	key := dir + "/*"
	written, known := m.writtenDirs[key]
	if !known && m.volume.Look(dir).Dir {
		for name := range m.volume.Below(dir) {
			written = written || path.Dir(name) == dir && m.isTouched(name)
		}
		m.writtenDirs[key] = written
	}
	return written
}

// isTouched reports whether a task has made, changed or removed a file.
func (m *merger) isTouched(name string) bool {
	have := m.volume.Look(name)
	return have.Adopted || !have.isAsSent(m.sent[name])
}

// namesBelow returns the files that either version has below a directory.
func (m *merger) namesBelow(dir string) []string {
	if dir == "." {
		return m.names()
	}
	from, _ := slices.BinarySearch(m.names(), dir+"/")
	to, _ := slices.BinarySearch(m.names(), dir+"0") // the character after the slash
	return m.names()[from:to]
}

// IsState reports whether the name of a file says that a program keeps its state in it.
func IsState(name string) bool {
	return path.Base(name) == "acme.json" || slices.Contains(strings.Fields(".db .sqlite .sqlite3 .bolt .rdb .aof .log"), strings.ToLower(path.Ext(name)))
}

// IsPlaceholder reports whether a file only makes git keep an empty directory.
func IsPlaceholder(name string) bool {
	return slices.Contains([]string{".gitkeep", ".keep", ".gitignore"}, path.Base(name))
}

// MarksDatabase reports whether a file shows that its directory belongs to PostgreSQL, MySQL, MariaDB or MongoDB.
func MarksDatabase(name string) bool {
	return slices.Contains([]string{"PG_VERSION", "ibdata1", "WiredTiger"}, path.Base(name))
}

func sqliteSuffixes() []string { return []string{"", "-wal", "-shm", "-journal"} }

// databaseOf returns the SQLite database to which a log belongs. It returns other names unchanged.
func databaseOf(name string) string {
	for _, suffix := range sqliteSuffixes() {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

// InCache reports whether a file is in a cache whose name no library has, such as .cache or __pycache__.
func InCache(name string) bool {
	for dir := range Parents(name) {
		base := path.Base(dir)
		isHidden := strings.HasPrefix(base, ".") || strings.HasPrefix(base, "__")
		if isHidden && strings.Contains(base, "cache") || strings.HasSuffix(dir, ".next/cache") {
			return true
		}
	}
	return false
}

// mayBeCache reports whether the path of a file suggests that a program writes it as it runs. Libraries such as
// psr/log and lru-cache have such paths too, so this alone is no reason to leave a file out.
func mayBeCache(name string) bool {
	for dir := range strings.SplitSeq(strings.ToLower(path.Dir(name)), "/") {
		if strings.Contains(dir, "cache") || slices.Contains([]string{"tmp", "temp", "log", "logs"}, dir) {
			return true
		}
	}
	return false
}
