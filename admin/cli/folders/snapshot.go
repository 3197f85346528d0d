package folders

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"skep/admin/cli/localfiles"
	"skep/exec/filetree"
)

// snapshot remembers what was read of a local path. A deploy passes over its files several times, to measure, hash and
// pack them, and the system calls would take most of each pass. A nil snapshot remembers nothing.
type snapshot struct {
	// dirs has the entries of directories, and contents a [loadedFile] for files, by their paths.
	dirs, contents sync.Map
	size           atomic.Int64
}

// snapshotFS is a local path for [fs.WalkDir]. Unlike [os.DirFS] it may be a file, and have names that are not UTF-8.
type snapshotFS struct {
	fs.FS // WalkDir opens nothing
	*snapshot
	root string
}

func (s snapshotFS) path(name string) string { return filepath.Join(s.root, name) }

func (s snapshotFS) Stat(name string) (fs.FileInfo, error) { return os.Lstat(s.path(name)) }

func (s snapshotFS) ReadDir(name string) ([]fs.DirEntry, error) {
	dir := s.path(name)
	if s.snapshot == nil {
		return os.ReadDir(dir)
	}
	if known, ok := s.dirs.Load(dir); ok {
		return known.([]fs.DirEntry), nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return entries, err
	}
	for i, e := range entries {
		entries[i] = snapshotEntry{e, sync.OnceValues(e.Info)}
	}
	go func() { // from the other end than the walk, which then finds half of them done
		for _, e := range slices.Backward(entries) {
			_, _ = e.Info()
		}
	}()
	s.dirs.Store(dir, entries)
	return entries, nil
}

type snapshotEntry struct {
	fs.DirEntry
	info func() (fs.FileInfo, error)
}

func (e snapshotEntry) Info() (fs.FileInfo, error) { return e.info() }

// loadedFile is the content of a regular file.
type loadedFile struct {
	data []byte
	// hashed is the first result of sum.
	hashed string
}

// sum returns [filetree.File.Sum]. Only one pass may use a file at a time.
func (f *loadedFile) sum(mode fs.FileMode) string {
	if f.hashed == "" {
		f.hashed, _ = filetree.Sum(mode, bytes.NewReader(f.data)) // memory cannot fail
		return f.hashed
	}
	return filetree.WithMode(f.hashed, mode)
}

// loaded returns a file, or nil if the snapshot lacks it.
func (s *snapshot) loaded(file string) (f *loadedFile) {
	if s != nil {
		known, _ := s.contents.Load(file)
		f, _ = known.(*loadedFile)
	}
	return f
}

// whole is [snapshot.loaded] for a file that must have a certain size.
func (s *snapshot) whole(file string, size int64) *loadedFile {
	if f := s.loaded(file); f != nil && int64(len(f.data)) == size {
		return f
	}
	return nil
}

// keep remembers an open file of some size, unless that would be more than a deploy can send, or the file has shrunk.
func (s *snapshot) keep(f *os.File, size int64) {
	if s == nil || s.size.Add(size) > filetree.MaxSize {
		return
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(f, data); err == nil {
		s.contents.Store(f.Name(), &loadedFile{data: data})
	}
}

// load is [snapshot.keep] for a file that is not open. Whoever reads the file next reports an error.
func (s *snapshot) load(file string, size int64) {
	if s == nil || s.loaded(file) != nil {
		return
	}
	if f, err := localfiles.Open(file); err == nil {
		s.keep(f, size)
		_ = f.Close() // it was only read
	}
}
