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
	return eachInTar(plain, true, used, visit)
}

// eachInTar is [eachEntry] for the tar of a tree, or of one of its sections. first is set if the tree begins there.
func eachInTar(plain io.Reader, first bool, used *Usage, visit func(h *tar.Header, content io.Reader, first bool) error) error {
	entries := tar.NewReader(plain)
	for ; ; first = false {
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
