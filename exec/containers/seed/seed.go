// Package seed tells whether a volume still has exactly the files that an image gave it, and replaces such files by
// those of another image.
//
// It replaces only files that an image can provide again. In doubt a volume counts as changed. The caller keeps other
// users away from the volume.
package seed

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// attr is the extended attribute of a volume's directory that has its [Seed]. Copies, moves and backups carry it along.
const attr = "user.skep.seed"

// Seed is the fingerprint of the files that an image has at the path of a volume. It is stored as JSON.
type Seed struct {
	// Image is the ID of the image.
	Image string
	// Mounts are the paths in the volume at which the container has other mounts. A start creates directories and empty
	// files for those, which are no change.
	Mounts []string `json:",omitempty"`
	// Entries and Size dismiss most changed volumes before any file is read.
	Entries, Size int64
	// Sum covers names, types, modes, owners, extended attributes and contents. Times do not count.
	Sum string
}

// Of returns the seed for dir, a directory of an image.
func Of(ctx context.Context, dir, image string, mounts []string) (s Seed, err error) {
	s = Seed{Image: image, Mounts: mounts}
	err = s.walk(ctx, dir, func(e *fstree.Entry) error {
		s.Entries++
		s.Size += e.Size
		return nil
	})
	if err == nil {
		s.Sum, err = s.sum(ctx, dir)
	}
	return s, err
}

// Read returns the seed that is stored with a volume.
func Read(volume string) (s Seed, found bool) {
	value := make([]byte, 1<<16)
	n, err := unix.Getxattr(volume, attr, value)
	return s, err == nil && json.Unmarshal(value[:n], &s) == nil
}

// Store stores s with a volume. A file system may have no space for that, or no attributes. The volume is then compared
// with the images on its node.
func (s Seed) Store(volume string) {
	value, _ := json.Marshal(s) // it has only strings and numbers
	_ = unix.Setxattr(volume, attr, value, 0)
}

// MayMatch reports whether a volume has as many files and bytes as s. It stops as soon as there are more.
func (s Seed) MayMatch(ctx context.Context, volume string) bool {
	entries, size := s.Entries, s.Size
	err := s.walk(ctx, volume, func(e *fstree.Entry) error {
		entries--
		size -= e.Size
		if entries < 0 || size < 0 {
			return errors.New("the volume has grown")
		}
		return nil
	})
	return err == nil && entries == 0 && size == 0
}

// Matches reports whether a volume has exactly the files of s. It reads all of them.
func (s Seed) Matches(ctx context.Context, volume string) bool {
	sum, err := s.sum(ctx, volume)
	return err == nil && sum == s.Sum
}

// walk visits the entries of a tree, except for mount points.
func (s Seed) walk(ctx context.Context, dir string, visit func(*fstree.Entry) error) error {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer tree.Close()
	for walker := tree.Walk(); ctx.Err() == nil; {
		e, err := walker.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err == nil && e.Mount:
			err = fstree.ErrMount
		case err == nil && !s.isMountPoint(e):
			err = visit(e)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (s Seed) isMountPoint(e *fstree.Entry) bool {
	hasNoContent := e.IsDir() || e.IsRegular() && e.Size == 0
	return hasNoContent && e.Path != "" && slices.ContainsFunc(s.Mounts, func(target string) bool { return fstree.Within(target, e.Path) })
}

func (s Seed) sum(ctx context.Context, dir string) (string, error) {
	files, err := fstree.OpenRoot(dir) // the root of a walk has no other use
	if err != nil {
		return "", err
	}
	defer files.Close()
	sum := sha256.New()
	err = s.walk(ctx, dir, func(e *fstree.Entry) error { return describe(sum, files, e.Path) })
	return hex.EncodeToString(sum.Sum(nil)), err
}

// describe writes all that counts of one entry to w.
func describe(w io.Writer, tree *fstree.Root, path string) error {
	n, err := tree.Open(path)
	if err != nil {
		return err
	}
	defer n.Close()
	if err = n.Describe(); err != nil {
		return err
	}
	// The node sets these, and no task.
	attrs := slices.DeleteFunc(n.Xattrs, func(x fstree.Xattr) bool {
		return x.Name == attr || x.Name == "security.selinux" || strings.HasPrefix(x.Name, "trusted.")
	})
	fmt.Fprintf(w, "%q %o %d %d %d %d %q %q\n", path, n.Mode, n.UID, n.GID, n.Device, n.Size, n.Target, attrs)
	if !n.IsRegular() {
		return nil
	}
	f, err := os.Open(n.Self())
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}
