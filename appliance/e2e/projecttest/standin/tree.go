package standin

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// A test compares the files that a container sees with those of the project, and writes marks to find out whether
// data is shared and kept. A mark is a short text: a file of its own in a mounted folder, or a last line in a mounted
// file. This file writes the marks, and describes a tree so that they do not disturb the comparison.

// markPrefix begins the name of a mark in a folder, and the line of one in a file.
const markPrefix = ".standin-"

// Tree describes a file, or a folder with all that is in it.
type Tree struct {
	// Entries has the mode, the owner and the content of each, by its relative path. Marks do not count.
	Entries map[string]string
	// Marks are the data that stand-ins have written at the top.
	Marks []string
}

// Unreadable is the content of a file that the process may not read.
const Unreadable = "unreadable"

// ReadTree describes a path. The tree of one that is missing has no entries.
func ReadTree(top string) Tree {
	t := Tree{Entries: map[string]string{}}
	top, _ = filepath.EvalSymlinks(top)
	_ = filepath.Walk(top, func(path string, info fs.FileInfo, _ error) error {
		if info == nil {
			return nil
		}
		rel, _ := filepath.Rel(top, path)
		if strings.HasPrefix(info.Name(), markPrefix) {
			if mark, _ := os.ReadFile(path); rel == markPrefix+string(mark) {
				t.Marks = append(t.Marks, string(mark))
			}
			return nil
		}
		var content string
		switch {
		case info.Mode().IsRegular():
			text, err := os.ReadFile(path)
			// The first part is the original content, and the others are marks.
			parts := strings.Split(string(text), "\n"+markPrefix)
			if content = fmt.Sprintf("%.6x", sha256.Sum256([]byte(parts[0]))); err != nil {
				content = Unreadable
			}
			if rel == "." {
				t.Marks = parts[1:]
			}
		case info.Mode()&fs.ModeSymlink != 0:
			content, _ = os.Readlink(path)
		}
		owner, _ := info.Sys().(*syscall.Stat_t)
		t.Entries[rel] = strings.TrimSpace(fmt.Sprintf("%v %d:%d %s", info.Mode(), owner.Uid, owner.Gid, content))
		return nil
	})
	return t
}

// write puts a mark into a folder, or at the end of a file. It returns the reason if that fails, and otherwise 0.
func write(path, mark string) (reason syscall.Errno) {
	text, flags := "\n"+markPrefix+mark, os.O_APPEND
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path, text, flags = filepath.Join(path, markPrefix+mark), mark, os.O_CREATE
	}
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0o644)
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil && !errors.As(err, &reason) {
		return syscall.EIO
	}
	return reason
}
