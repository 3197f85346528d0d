// Package buildcontext sends a directory as the context of a build, without the sections that the node has from an
// earlier one. See [buildspec.Update].
package buildcontext

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"skep/admin/cli/localfiles"
	"skep/exec/buildspec"
	"skep/exec/filetree"
)

// ErrUnusual is the error for a directory with hard links, pipes, devices or file capabilities, which only a whole
// archive can describe.
var ErrUnusual = errors.New("the directory has an unusual file")

// Context is a directory at the time when it was read.
type Context struct {
	sections []section
}

type section struct {
	id      string
	entries []entry
}

type entry struct {
	// name is the path in the context, and file that on this machine.
	name, file string
	kind       fs.FileMode
	// isMadeUp is set for an ignored directory. A whole context lacks its entry, and the node makes it with the usual mode.
	isMadeUp bool
	header   *tar.Header
	// sum is the SHA-256 of the content.
	sum [sha256.Size]byte
	// inode is set for a file with several names.
	inode inode
}

// Read hashes the files of a directory that its .dockerignore does not exclude. dockerfile is relative to dir, with
// slashes. progress gets the numbers of bytes that are read, from several goroutines.
func Read(ctx context.Context, dir, dockerfile string, progress func(int64)) (*Context, error) {
	entries, err := list(ctx, dir, dockerfile)
	if err == nil {
		err = localfiles.Each(entries, func(e *entry) error { return e.read(ctx, progress) })
	}
	if err != nil {
		return nil, err
	}
	c, namer, linked, first := &Context{}, buildspec.NewSections(), map[inode]bool{}, 0
	for i, e := range entries {
		if linked[e.inode] {
			return nil, ErrUnusual
		}
		linked[e.inode] = e.inode != inode{}
		if namer.Add(e.header, e.sum[:]) || i == len(entries)-1 {
			c.sections = append(c.sections, section{id: namer.End(), entries: entries[first : i+1]})
			first = i + 1
		}
	}
	return c, nil
}

// read sets the header and the sum.
func (e *entry) read(ctx context.Context, progress func(int64)) (err error) {
	hash := sha256.New()
	defer hash.Sum(e.sum[:0])
	if e.kind.IsRegular() {
		return e.withFile(func(f *os.File, info fs.FileInfo, h *tar.Header) error {
			if hasCapabilities(f, info) {
				return ErrUnusual
			}
			e.header, e.inode = h, sharedInode(info)
			const step = 16 << 20 // a forgotten dump must not keep a user from interrupting
			for left := h.Size; left > 0 && ctx.Err() == nil; left -= step {
				if err := filetree.Copy(hash, io.LimitReader(f, min(left, step))); err != nil {
					return err
				}
				progress(min(left, step))
			}
			return context.Cause(ctx)
		})
	}
	info, err := os.Lstat(e.file)
	if err != nil {
		return err
	}
	e.header = headerOf(e.name, info)
	if e.isMadeUp {
		e.header.Mode = 0o755
	}
	if e.header.Typeflag == tar.TypeSymlink {
		e.header.Linkname, err = os.Readlink(e.file)
	}
	return err
}

// withFile opens a regular file, and describes it as it is now.
func (e *entry) withFile(use func(*os.File, fs.FileInfo, *tar.Header) error) error {
	f, err := localfiles.Open(e.file)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return use(f, info, headerOf(e.name, info))
}

// headerOf returns the header that Docker's command line would send. The node makes root the owner.
func headerOf(name string, info fs.FileInfo) *tar.Header {
	h := &tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime().Truncate(time.Second)}
	for i, bit := range []fs.FileMode{fs.ModeSticky, fs.ModeSetgid, fs.ModeSetuid} {
		if info.Mode()&bit != 0 {
			h.Mode |= 0o1000 << i
		}
	}
	if runtime.GOOS == "windows" { // it has no modes
		h.Mode = h.Mode&0o755 | 0o111
	}
	switch info.Mode().Type() {
	case fs.ModeDir:
		h.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		h.Typeflag = tar.TypeSymlink
	default:
		h.Size = info.Size()
	}
	return h
}

// Update is what a node needs of a context.
type Update struct {
	// Kept are the sections that it has.
	Kept []string
	// Size counts the bytes of the files in the others.
	Size    int64
	entries []entry
}

// Update returns what a node with some sections needs.
func (c *Context) Update(present []string) (u Update) {
	has := map[string]bool{}
	for _, id := range present {
		has[id] = true
	}
	for _, s := range c.sections {
		if has[s.id] {
			u.Kept = append(u.Kept, s.id)
			continue
		}
		u.entries = append(u.entries, s.entries...)
		for _, e := range s.entries {
			u.Size += e.header.Size
		}
	}
	return u
}

// WriteTar writes the sections that the node lacks. A program may be writing to the directory, for example its log, so
// each file is sent as it is now.
func (u Update) WriteTar(to io.Writer) error {
	buffered := bufio.NewWriterSize(to, 256<<10)
	w := tar.NewWriter(buffered)
	writeFile := func(f *os.File, _ fs.FileInfo, h *tar.Header) error {
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if err := filetree.Copy(w, io.LimitReader(f, h.Size)); err != nil {
			return err
		}
		return w.Flush() // it fails if the file has become shorter
	}
	for _, e := range u.entries {
		var err error
		if e.header.Typeflag == tar.TypeReg {
			err = e.withFile(writeFile)
		} else {
			err = w.WriteHeader(e.header)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("send %s: %w", filepath.FromSlash(e.name), err)
		}
	}
	return errors.Join(w.Close(), buffered.Flush())
}
