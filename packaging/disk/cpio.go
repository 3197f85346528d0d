package main

import (
	"fmt"
	"io"
	"io/fs"
	"path"
)

// The modes of an archive's members, as the kernel has them.
const (
	modeDir     = 0o040000
	modeFile    = 0o100000
	modeLink    = 0o120000
	modeConsole = 0o020000
)

// archive writes a cpio archive of the form "newc", which the kernel unpacks. Equal
// members in equal order give equal bytes.
type archive struct {
	w     io.Writer
	inode int
	dirs  map[string]bool
	err   error // the first one; nothing is written after it
	// memory is what the files take when they are unpacked, each in whole pages.
	memory int
}

func newArchive(w io.Writer) *archive { return &archive{w: w, dirs: map[string]bool{".": true}} }

// dir adds a directory and those above it, each once.
func (a *archive) dir(name string) {
	if a.dirs[name] {
		return
	}
	a.dir(path.Dir(name))
	a.dirs[name] = true
	a.member(name, modeDir|0o755, 0, 0, nil)
}

func (a *archive) file(name string, perm fs.FileMode, data []byte) {
	const page = 4096
	a.memory += (len(data) + page - 1) / page * page
	a.dir(path.Dir(name))
	a.member(name, modeFile|uint32(perm.Perm()), 0, 0, data)
}

func (a *archive) link(name, target string) {
	a.dir(path.Dir(name))
	a.member(name, modeLink|0o777, 0, 0, []byte(target))
}

// device adds a character device.
func (a *archive) device(name string, perm fs.FileMode, major, minor int) {
	a.dir(path.Dir(name))
	a.member(name, modeConsole|uint32(perm.Perm()), major, minor, nil)
}

// close ends the archive and returns its first error.
func (a *archive) close() error {
	a.inode = -1 // the last member has none
	a.member("TRAILER!!!", 0, 0, 0, nil)
	return a.err
}

func (a *archive) member(name string, mode uint32, major, minor int, data []byte) {
	a.inode++
	// inode, mode, owner, group, links, time, size, the device that it is on (two), the
	// device that it is (two), length of the name, checksum
	a.write(fmt.Appendf(nil, "070701%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%s\x00",
		a.inode, mode, 0, 0, 1, 0, len(data), 0, 0, major, minor, len(name)+1, 0, name))
	a.write(data)
}

// write writes b and fills up to a multiple of four bytes.
func (a *archive) write(b []byte) {
	if a.err != nil {
		return
	}
	if _, a.err = a.w.Write(b); a.err == nil {
		_, a.err = a.w.Write(make([]byte, -len(b)&3))
	}
}
