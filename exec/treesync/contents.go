package treesync

import (
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// A user is warned if an update of a standby copy loses most of a volume's data. But programs create and delete
// temporary files and recycle their logs all the time, which would cause false alarms or hide a real loss. This file
// measures a tree with and without such files, which it recognizes by their names.

// Contents describes a tree, so that two states of it can be compared.
type Contents struct {
	Totals
	// Lasting counts only regular files and links that are neither temporary nor recycled logs.
	Lasting Totals
	// Written is the latest modification, in Unix nanoseconds.
	Written int64
}

func (c *Contents) add(e *fstree.Entry, r *routine) {
	c.Add(e)
	c.Written = max(c.Written, e.Mtime.Sec*1e9+e.Mtime.Nsec)
	if holdsData(e) && !r.has(e.Path) {
		c.Lasting.Add(e)
	}
}

// routine recognizes the files that programs routinely create and remove. It is asked about each file twice, and about
// the files of a directory in a row, so it caches its last answers for a directory and for a name.
type routine struct{ dir, name answer }

// answer is a cache of one entry: whether path matches scratchNames or recycled.
type answer struct {
	path    string
	matches bool
}

// has reports whether the file at a path is temporary or a recycled log.
func (r *routine) has(path string) bool {
	dir, name := fstree.Split(path)
	return r.dir.about(dir) || r.name.about(name)
}

func (a *answer) about(path string) bool {
	if a.path != path {
		*a = answer{path: path, matches: scratchNames.match(path) || recycled.match(path)}
	}
	return a.matches
}

// names are patterns for a file, or for a directory above it. A * may stand at one end.
type names []string

// These lists only decide whether a user is warned. Every file is copied, and is in the earlier states.
var (
	scratchNames = names{
		"*.sock", "*.socket", "*.lock", "*.lck", "*.pid", "*.tmp", "*.temp", "*.swp", "*.part", "*-shm", "LOCK", ".s.PGSQL.*",
		"tmp", "temp", ".tmp*", "pgsql_tmp", "pg_stat_tmp", "ibtmp1", "#innodb_temp",
	}
	// A database's log grows and shrinks by itself, and its size would hide the loss of the tables.
	recycled = names{"*-wal", "*-journal", "pg_wal", "pg_xlog", "#innodb_redo", "ib_logfile*", "binlog.*", "WiredTigerLog.*", "WiredTigerPreplog.*"}
)

func (ns names) match(file string) bool {
	for name := range strings.SplitSeq(file, "/") {
		matches := func(pattern string) bool {
			if suffix, ok := strings.CutPrefix(pattern, "*"); ok {
				return strings.HasSuffix(name, suffix)
			}
			prefix, ok := strings.CutSuffix(pattern, "*")
			return name == pattern || ok && strings.HasPrefix(name, prefix)
		}
		if slices.ContainsFunc(ns, matches) {
			return true
		}
	}
	return false
}

// temporary reports whether an entry holds no data that a user would miss.
func temporary(e *fstree.Entry) bool { return !holdsData(e) || scratchNames.match(e.Path) }

func holdsData(e *fstree.Entry) bool { return e.IsRegular() || e.Type() == unix.S_IFLNK }

// Bare reports whether a tree has nothing but directories, sockets and temporary files. One that
// cannot be read is not bare.
func Bare(dir string) bool {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return false
	}
	defer tree.Close()
	for walker := tree.Walk(); ; {
		if e, err := walker.Next(); err != nil || !temporary(e) {
			return errors.Is(err, io.EOF)
		}
	}
}
