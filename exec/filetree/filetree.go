// Package filetree is the format in which the files of a Compose project reach the nodes.
//
// Compose bind-mounts a project's files from the user's machine, but a swarm's tasks run elsewhere. A deploy therefore
// packs each mounted file or directory as a tree: a gzipped tar whose first entry is called [Top]. The tree is cut into
// parts, and each part is a secret of the service. So it is replicated, encrypted and backed up with the swarm's state,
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
	return eachEntry(packed, used, func(h *tar.Header, content io.Reader, first bool) error { return write(root, h, content, first) })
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

func write(root *os.Root, h *tar.Header, content io.Reader, first bool) (err error) {
	name := path.Clean(h.Name)
	switch {
	// The first entry is bind-mounted. If it were a link, the mount would follow it to a path of the node.
	case first && (name != Top || h.Typeflag == tar.TypeSymlink):
		return fmt.Errorf("the archive begins with %.100q, not with a file or a directory called %s", h.Name, Top)
	case !first && !strings.HasPrefix(name, Top+"/"):
		return fmt.Errorf("the archive has %.100q, which is not below %s", h.Name, Top)
	case h.Typeflag == tar.TypeSymlink:
		return errors.Join(root.Symlink(h.Linkname, name), root.Lchown(name, h.Uid, h.Gid))
	case h.Typeflag == tar.TypeDir:
		err = root.Mkdir(name, 0o700)
	case h.Typeflag == tar.TypeReg:
		err = writeFile(root, name, content)
	default:
		return fmt.Errorf("%.100q is not a regular file, directory or symbolic link", h.Name)
	}
	if err != nil {
		return err
	}
	return errors.Join(root.Lchown(name, h.Uid, h.Gid), root.Chmod(name, fs.FileMode(h.Mode&0o777)))
}

func writeFile(root *os.Root, name string, content io.Reader) error {
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}
