// Package fstab reads /etc/fstab to find mounts that should exist. A mount point whose disk or network share is not
// mounted looks like any other directory, and only this file reveals that data written there would go to the wrong
// disk.
package fstab

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// Path is the machine's file.
const Path = "/etc/fstab"

// Entry is a line of the file.
type Entry struct {
	Device, Point string
	Options       []string
}

// Has reports whether the entry has any of the options.
func (e Entry) Has(options ...string) bool {
	return slices.ContainsFunc(options, func(o string) bool { return slices.Contains(e.Options, o) })
}

// Dir returns the mount point without symbolic links. If it is no link itself, only its parent is looked at: a share
// whose server is down would hang.
func (e Entry) Dir() string {
	parent, name := filepath.Split(e.Point)
	if _, err := os.Readlink(e.Point); err == nil {
		parent, name = e.Point, ""
	}
	parent, err := filepath.EvalSymlinks(parent)
	if err != nil {
		return e.Point
	}
	return filepath.Join(parent, name)
}

// Read returns the mounts of a file, without swap space and the root directory.
func Read(file string) (all []Entry) {
	text, _ := os.ReadFile(file) // a machine need not have one
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		fields = append(fields, "", "") // type and options may be left out
		point := path.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if fields[2] != "swap" && point != "/" {
			all = append(all, Entry{Device: fields[0], Point: point, Options: strings.Split(fields[3], ",")})
		}
	}
	return all
}

// Unmounted returns the entry that dir belongs on, if that is not mounted. It is false if dir does not exist.
func Unmounted(entries []Entry, dir string) (Entry, bool) {
	dir, err := filepath.EvalSymlinks(dir)
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if isMounted, _ := mountinfo.Mounted(dir); isMounted {
			break // the nearest mount has the data, whatever is missing above it
		}
		if i := slices.IndexFunc(entries, func(e Entry) bool { return e.Dir() == dir }); i >= 0 {
			return entries[i], true
		}
	}
	return Entry{}, false
}
