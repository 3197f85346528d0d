package buildkitapi

import (
	"io/fs"
	"os"
	"path"
	"sync"
	"syscall"

	"github.com/tonistiigi/fsutil"
)

// listedRoot shortens fsutil's walk through the copy of a client's folder, which would take half of a cached build. For
// each file that walk resolves the path twice more, one element at a time: to describe the file, and to read its extended
// attributes. The listing of the directory has the description already, and the attributes are not compared.
type listedRoot struct {
	fsutil.Root
	// listed has the descriptions that the walk has yet to ask for, by path.
	listed sync.Map
}

func (r *listedRoot) FS() fs.FS { return listingFS{r.Root.FS(), r} }

func (r *listedRoot) Lstat(name string) (fs.FileInfo, error) {
	if entry, ok := r.listed.LoadAndDelete(name); ok {
		return entry.(fs.DirEntry).Info()
	}
	return r.Root.Lstat(name)
}

func (r *listedRoot) OpenFile(name string, flags int, mode fs.FileMode) (*os.File, error) {
	if readsAttributes := flags == os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK; readsAttributes {
		return nil, syscall.EPERM // fsutil then takes the file for one without any
	}
	return r.Root.OpenFile(name, flags, mode)
}

type listingFS struct {
	fs.FS
	root *listedRoot
}

func (l listingFS) ReadDir(dir string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(l.FS, dir)
	for _, e := range entries {
		l.root.listed.Store(path.Join(dir, e.Name()), e)
	}
	return entries, err
}
