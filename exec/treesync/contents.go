package treesync

import (
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// Contents describes a tree, so that two states of it can be compared.
type Contents struct {
	Totals
	// Written is the latest modification, in Unix nanoseconds.
	Written int64
}

func (c *Contents) add(e *fstree.Entry) {
	c.Add(e)
	c.Written = max(c.Written, e.Mtime.Sec*1e9+e.Mtime.Nsec)
}

// names are patterns for a file, or for a directory above it. A * may stand at one end.
type names []string

// scratchNames only decide whether a tree is [Bare]. Every file is copied, and is in the earlier states.
var scratchNames = names{
	"*.sock", "*.socket", "*.lock", "*.lck", "*.pid", "*.tmp", "*.temp", "*.swp", "*.part", "*-shm", "LOCK", ".s.PGSQL.*",
	"tmp", "temp", ".tmp*", "pgsql_tmp", "pg_stat_tmp", "ibtmp1", "#innodb_temp",
}

func (ns names) match(file string) bool {
	for name := range strings.SplitSeq(file, "/") {
		matches := func(pattern string) bool {
			if suffix, ok := strings.CutPrefix(pattern, "*"); ok {
				return strings.HasSuffix(name, suffix)
			}
			prefix, ok := strings.CutSuffix(pattern, "*")
			matchesPrefix := ok && strings.HasPrefix(name, prefix)
			return name == pattern || matchesPrefix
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
