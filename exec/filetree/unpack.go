package filetree

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// batchSize is how many bytes of a tree are written in one go. A larger file is not held in memory.
const batchSize = 256 << 10

// Unpack extracts a tree to the name [Top] in dir, and adds its size to used. dir must be empty, and nobody else may
// write to it. The tree is untrusted, so only files, directories and symbolic links are accepted, and setuid bits are
// dropped.
func Unpack(dir string, packed []byte, used *Usage) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	u := &unpacker{root: root}
	u.writing.SetLimit(runtime.GOMAXPROCS(0))
	err = eachEntry(packed, used, u.write)
	u.flush()
	return cmp.Or(err, u.writing.Wait())
}

// unpacker writes the entries of a tree. A service waits for that, and most of the time goes to the system calls for
// small files. So those are written on all processors, in batches that have one directory each.
type unpacker struct {
	root    *os.Root
	writing errgroup.Group
	// batch has files of the directory dir, with size bytes in the tree.
	batch []pendingFile
	dir   string
	size  int64
}

type pendingFile struct {
	*tar.Header
	content io.Reader
}

func (u *unpacker) write(h *tar.Header, content io.Reader, first bool) error {
	root, name := u.root, path.Clean(h.Name)
	switch {
	// The first entry is bind-mounted. If it were a link, the mount would follow it to a path of the node.
	case first && (name != Top || h.Typeflag == tar.TypeSymlink):
		return fmt.Errorf("the archive begins with %.100q, not with a file or a directory called %s", h.Name, Top)
	case !first && !strings.HasPrefix(name, Top+"/"):
		return fmt.Errorf("the archive has %.100q, which is not below %s", h.Name, Top)
	case h.Typeflag == tar.TypeSymlink:
		return errors.Join(root.Symlink(h.Linkname, name), root.Lchown(name, h.Uid, h.Gid))
	case h.Typeflag == tar.TypeDir:
		if err := root.Mkdir(name, 0o700); err != nil {
			return err
		}
		return errors.Join(root.Lchown(name, h.Uid, h.Gid), root.Chmod(name, fs.FileMode(h.Mode&0o777)))
	case h.Typeflag != tar.TypeReg:
		return fmt.Errorf("%.100q is not a regular file, directory or symbolic link", h.Name)
	case h.Size > batchSize:
		return writeFiles(root, path.Dir(name), []pendingFile{{h, content}})
	}
	if path.Dir(name) != u.dir || u.size > batchSize {
		u.flush()
	}
	data := make([]byte, h.Size)
	if _, err := io.ReadFull(content, data); err != nil {
		return err
	}
	const header = 512
	u.batch, u.dir, u.size = append(u.batch, pendingFile{h, bytes.NewReader(data)}), path.Dir(name), u.size+header+h.Size
	return nil
}

// flush begins to write the batch.
func (u *unpacker) flush() {
	if dir, batch := u.dir, u.batch; len(batch) > 0 {
		u.writing.Go(func() error { return writeFiles(u.root, dir, batch) })
	}
	u.batch, u.size = nil, 0
}

func writeFiles(root *os.Root, dirName string, files []pendingFile) error {
	dir, err := root.OpenRoot(dirName) // once, because a root opens each element of a path
	if err != nil {
		return err
	}
	defer dir.Close()
	for _, file := range files {
		// With O_NONBLOCK, Go takes fewer system calls to find that it cannot poll the file.
		f, err := dir.OpenFile(path.Base(path.Clean(file.Name)), os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NONBLOCK, 0o600)
		if err != nil {
			return err
		}
		if err = errors.Join(Copy(f, file.content), f.Chown(file.Uid, file.Gid), f.Chmod(fs.FileMode(file.Mode&0o777)), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
