// Package filetree is the format in which the files of a Compose project reach the nodes.
//
// Compose bind-mounts a project's files from the user's machine, but a swarm's tasks run elsewhere. A deploy therefore
// packs each mounted file or directory as a tree: a gzipped tar whose first entry is called [Top]. The tree is cut into
// parts of any size, and each part is a secret of the service. So it is replicated, encrypted and backed up with the swarm's state,
// and a rollback brings back the tree that the earlier spec names.
package filetree

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
)

const (
	// Top is the name of the first entry. The others are below it.
	Top = "files"
	// PartSize is the most bytes of a part.
	PartSize = 500_000
)

// These limit the trees of one service together. Managers keep them packed in memory, and each task
// has them unpacked in memory.
const (
	MaxPacked  = 32 << 20
	MaxSize    = 128 << 20
	MaxEntries = 50_000
)

// PartTarget returns the target path, in a service's spec, of the secret with one part of the tree that is mounted at
// target. Parts count from 0.
func PartTarget(target string, part int) string {
	return path.Join(target, ".skep-part-"+strconv.Itoa(part))
}

// Usage is what trees take when they are unpacked.
type Usage struct {
	Size    int64
	Entries int
}

// Fits reports whether u is within the limits for one service.
func (u Usage) Fits() bool { return u.Size <= MaxSize && u.Entries <= MaxEntries }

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
	defer u.closeDir()
	return eachEntry(packed, used, u.write)
}

// Excerpt returns a tree with the directories of another, and with those of its files whose paths below [Top] are wanted.
func Excerpt(packed []byte, wanted func(name string) bool) ([]byte, error) {
	var b bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // the level is valid
	w := tar.NewWriter(zipped)
	err := eachEntry(packed, &Usage{}, func(h *tar.Header, content io.Reader, first bool) error {
		if !first && h.Typeflag != tar.TypeDir && !wanted(pathOf(h)) {
			return nil
		}
		err := w.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, Mode: h.Mode, Uid: h.Uid, Gid: h.Gid})
		if err == nil {
			err = Copy(w, content)
		}
		return err
	})
	err = errors.Join(err, w.Close(), zipped.Close())
	return b.Bytes(), err
}

// pathOf returns the path of an entry within its folder.
func pathOf(h *tar.Header) string { return strings.TrimPrefix(path.Clean(h.Name), Top+"/") }

var buffers = sync.Pool{New: func() any { return new([32 << 10]byte) }}

// Copy is [io.Copy] for many small files. That allocates a buffer for each, which takes longer than to read the file.
func Copy(to io.Writer, from io.Reader) error {
	buffer, _ := buffers.Get().(*[32 << 10]byte) // the pool has nothing else
	defer buffers.Put(buffer)
	// The wrappers hide the methods with which a file would use a buffer of its own.
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, buffer[:])
	return err
}

// eachEntry calls visit for the entries of a tree, while they are within the limits.
func eachEntry(packed []byte, used *Usage, visit func(h *tar.Header, content io.Reader, first bool) error) error {
	plain, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	entries := tar.NewReader(plain)
	for first := true; ; first = false {
		h, err := entries.Next()
		if errors.Is(err, io.EOF) && !first {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the archive: %w", err)
		}
		used.Entries++
		used.Size += min(h.Size, MaxSize+1) // a forged size must not overflow the sum
		if !used.Fits() {
			return fmt.Errorf("a service's files are limited to %d MiB in %d entries", MaxSize>>20, MaxEntries)
		}
		if err = visit(h, entries, first); err != nil {
			return err
		}
	}
}

// unpacker writes the entries of a tree.
type unpacker struct {
	root *os.Root
	// dir is the directory of the last file. The next is usually in it too, and a root opens each element of a path.
	dir     *os.Root
	dirName string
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
	case h.Typeflag == tar.TypeReg:
		return u.writeFile(name, h, content)
	}
	return fmt.Errorf("%.100q is not a regular file, directory or symbolic link", h.Name)
}

func (u *unpacker) writeFile(name string, h *tar.Header, content io.Reader) (err error) {
	if dir := path.Dir(name); dir != u.dirName {
		u.closeDir()
		if u.dir, err = u.root.OpenRoot(dir); err != nil {
			return err
		}
		u.dirName = dir
	}
	f, err := u.dir.OpenFile(path.Base(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(Copy(f, content), f.Chown(h.Uid, h.Gid), f.Chmod(fs.FileMode(h.Mode&0o777)), f.Close())
}

func (u *unpacker) closeDir() {
	if u.dir != nil {
		_ = u.dir.Close() // it was only searched
	}
}
