package layers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
)

// Some tars have files without entries for their directories. Such a layer gets directories
// of mode 0755 owned by root. In an overlay these would hide the mode and owner that a layer
// below gives them: /tmp would no longer be sticky. For such an image the store makes a
// directory layer: one more layer on top, with only those directories and their right mode,
// owner and attributes.

// Chain returns the directories of an unpacked image, topmost first; diffIDs are bottom first.
// A layer that occurs twice counts where it is topmost: an overlay takes no directory twice.
func (s *Store) Chain(ctx context.Context, diffIDs []digest.Digest) ([]string, error) {
	diffIDs = dedupe(diffIDs)
	lower := make([]string, 0, len(diffIDs)+1)
	for _, d := range diffIDs {
		lower = append(lower, s.Path(d))
	}
	added, err := s.dirLayer(ctx, diffIDs, lower)
	if err != nil {
		return nil, err
	}
	if added {
		lower = append(lower, s.Path(DirLayerID(diffIDs)))
	}
	slices.Reverse(lower)
	return lower, nil
}

// dirLayer makes the directory layer of an image if it needs one, and reports whether it does.
func (s *Store) dirLayer(ctx context.Context, diffIDs []digest.Digest, roots []string) (bool, error) {
	id := DirLayerID(diffIDs)
	s.mu.Lock()
	noDirLayer := s.noDirLayer[id]
	s.mu.Unlock()
	if noDirLayer || s.Has(id) {
		return !noDirLayer, nil
	}
	infos := make([]Info, len(diffIDs))
	for i, d := range diffIDs {
		var err error
		if infos[i], err = s.Info(d); err != nil {
			return false, err
		}
	}
	c := newChain(roots, infos)
	lostDirs, err := c.lostDirs()
	if err != nil {
		return false, fmt.Errorf("compare directories: %w", err)
	}
	if len(lostDirs) == 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.noDirLayer[id] = true
		return false, nil
	}
	err = s.Make(ctx, id, func(root string) (Info, error) { return Info{}, c.writeDirLayer(root, lostDirs) })
	if err != nil {
		return false, fmt.Errorf("make directory layer: %w", err)
	}
	return true, nil
}

// DirLayerID returns the ID under which the store has the directory layer of an image, if it
// needs one.
func DirLayerID(diffIDs []digest.Digest) digest.Digest {
	diffIDs = dedupe(diffIDs)
	var b strings.Builder
	b.WriteString("cover") // a format: stored layers have such IDs
	for _, d := range diffIDs {
		b.WriteString("\n" + d.String())
	}
	return digest.FromString(b.String())
}

// dedupe keeps the last occurrence of each digest.
func dedupe(ds []digest.Digest) []digest.Digest {
	seen := map[digest.Digest]bool{}
	var kept []digest.Digest
	for _, d := range slices.Backward(ds) {
		if !seen[d] {
			seen[d] = true
			kept = append(kept, d)
		}
	}
	slices.Reverse(kept)
	return kept
}

// chain is the layers of one image, bottom first.
type chain struct {
	roots   []string
	implied []map[string]bool
}

func newChain(roots []string, infos []Info) chain {
	c := chain{roots: slices.Clone(roots)}
	for _, info := range infos {
		set := map[string]bool{}
		for _, dir := range info.Implied {
			set[path.Clean(dir)] = true
		}
		c.implied = append(c.implied, set)
	}
	return c
}

// lostDirs returns the directories whose mode and owner would be lost: the topmost layer only
// implies them, and one below gives them others than the default.
func (c chain) lostDirs() ([]string, error) {
	seen := map[string]bool{}
	for i := 1; i < len(c.implied); i++ {
		for dir := range c.implied[i] {
			seen[dir] = true
		}
	}
	var lostDirs []string
	for dir := range seen {
		from, explicit, err := c.source(dir)
		if err != nil {
			return nil, err
		}
		if !explicit {
			continue
		}
		plain, err := plainDir(from)
		if err != nil {
			return nil, err
		}
		if !plain {
			lostDirs = append(lostDirs, dir)
		}
	}
	slices.Sort(lostDirs)
	return lostDirs, nil
}

// source returns the directory whose mode and owner dir has in the image: the topmost with an
// entry in its tar, or else the topmost.
func (c chain) source(dir string) (from string, explicit bool, err error) {
	for i, v := range slices.Backward(c.roots) {
		here, hidden, err := look(v, dir)
		if err != nil {
			return "", false, err
		}
		if here {
			p := filepath.Join(v, dir)
			if !c.implied[i][dir] {
				return p, true, nil
			}
			if from == "" {
				from = p
			}
		}
		if hidden {
			break
		}
	}
	return from, false, nil
}

// look returns whether a layer has the directory, and whether it hides that of the layers
// below. It follows no link: a parent that is a link hides the directory.
func look(root, dir string) (here, hidden bool, err error) {
	p := root
	for _, name := range append([]string{"."}, strings.Split(dir, "/")...) {
		p = filepath.Join(p, name)
		fi, err := os.Lstat(p)
		if errors.Is(err, fs.ErrNotExist) {
			return false, hidden, nil
		}
		if err != nil {
			return false, false, err
		}
		if !fi.IsDir() {
			return false, true, nil
		}
		if opaque(p) {
			hidden = true
		}
	}
	return true, hidden, nil
}

// writeDirLayer makes the directories and their parents below root.
func (c chain) writeDirLayer(root string, dirs []string) error {
	need := map[string]bool{".": true}
	for _, dir := range dirs {
		for ; dir != "."; dir = path.Dir(dir) {
			need[dir] = true
		}
	}
	order := slices.Sorted(maps.Keys(need)) // parents first
	for _, dir := range order {
		p := filepath.Join(root, dir)
		if dir != "." {
			if err := os.Mkdir(p, 0o755); err != nil {
				return err
			}
		}
		from, _, err := c.source(dir)
		if err != nil {
			return err
		}
		if from == "" {
			continue
		}
		if err := copyMeta(from, p); err != nil {
			return err
		}
	}
	return nil
}

// plainDir reports whether a directory has the mode and owner of an implied one.
func plainDir(p string) (bool, error) {
	var st unix.Stat_t
	if err := unix.Lstat(p, &st); err != nil {
		return false, fmt.Errorf("stat %s: %w", p, err)
	}
	names, err := xattrs(p)
	return st.Mode&0o7777 == 0o755 && st.Uid == 0 && st.Gid == 0 && len(names) == 0, err
}

// copyMeta copies owner, mode and extended attributes from one directory to another.
func copyMeta(from, to string) error {
	var st unix.Stat_t
	if err := unix.Lstat(from, &st); err != nil {
		return err
	}
	if err := os.Lchown(to, int(st.Uid), int(st.Gid)); err != nil {
		return err
	}
	if err := unix.Chmod(to, st.Mode&0o7777); err != nil {
		return err
	}
	names, err := xattrs(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		value, err := xattr(from, name)
		if err != nil {
			return err
		}
		if err := unix.Lsetxattr(to, name, value, 0); err != nil {
			return err
		}
	}
	return nil
}

// xattrs returns the names of a file's extended attributes without those of overlayfs and
// SELinux.
func xattrs(p string) ([]string, error) {
	n, err := unix.Llistxattr(p, nil)
	if n == 0 || errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	buf := make([]byte, n)
	if n, err = unix.Llistxattr(p, buf); err != nil {
		return nil, err
	}
	var names []string
	for name := range strings.SplitSeq(strings.TrimRight(string(buf[:n]), "\x00"), "\x00") {
		if name != "" && !strings.HasPrefix(name, "trusted.overlay.") && name != "security.selinux" {
			names = append(names, name)
		}
	}
	return names, nil
}

func xattr(p, name string) ([]byte, error) {
	n, err := unix.Lgetxattr(p, name, nil)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, n)
	n, err = unix.Lgetxattr(p, name, buf)
	return buf[:max(n, 0)], err
}

// opaque reports whether a directory hides the one below.
func opaque(dir string) bool {
	buf := make([]byte, 8)
	n, err := unix.Lgetxattr(dir, opaqueAttr, buf)
	return err == nil && string(buf[:n]) == "y"
}

// opaqueAttr marks a directory of an overlay that is not merged with those below.
const opaqueAttr = "trusted.overlay.opaque"
