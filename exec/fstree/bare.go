package fstree

import (
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Bare reports whether a tree has nothing but directories, sockets and temporary files. One that
// cannot be read is not bare.
func Bare(dir string) bool {
	tree, err := OpenRoot(dir)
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

// patterns match a file, or for a directory above it. A * may stand at one end.
type patterns []string

// scratchNames only decide whether a tree is [Bare]. Every file is copied, and is in the earlier states.
var scratchNames = patterns{
	"*.sock", "*.socket", "*.lock", "*.lck", "*.pid", "*.tmp", "*.temp", "*.swp", "*.part", "*-shm", "LOCK", ".s.PGSQL.*",
	"tmp", "temp", ".tmp*", "pgsql_tmp", "pg_stat_tmp", "ibtmp1", "#innodb_temp",
}

func (ns patterns) match(file string) bool {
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
func temporary(e *Entry) bool { return !holdsData(e) || scratchNames.match(e.Path) }

func holdsData(e *Entry) bool { return e.IsRegular() || e.Type() == unix.S_IFLNK }
