package fileaccess

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
	"skep/exec/rootfs"
	"skep/store/durable"
)

// To tell a user's edit from a task's change, the node has to know what deploys have sent to a volume. A list inside
// the volume would be seen by its programs, so there are two records:
//
//   - The manifests of the latest versions lie beside the data. They do not move with it, but each task brings that
//     of its own version.
//   - Each file that was sent has an extended attribute with its sum. That is in copies and backups, and stands in
//     for a lost manifest. It cannot show that a task has deleted or replaced the file.

const (
	sentAttr = "user.skep.sent"
	// importedAttr marks the files of a volume's first copy. A deploy that replaces one removes the mark with it.
	importedAttr = "user.skep.first"
	// keptManifests is how many manifests a volume keeps beside that of its present version.
	keptManifests = 4
)

// pathTag ties a sentAttr to its path, because mv and cp -a take attributes along.
func pathTag(name string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(name))) }

// markSent gives a file its sentAttr. Without one, as on a link, the manifest alone counts.
func markSent(root *rootfs.Root, name, sum string, adopted bool) {
	if f := openRegular(root, name); f != nil {
		defer f.Close()
		_ = unix.Fsetxattr(int(f.Fd()), sentAttr, fmt.Appendf(nil, "%s %s %t", pathTag(name), sum, adopted), 0)
	}
}

// markImported gives a file importedAttr.
func markImported(root *rootfs.Root, name string) {
	if f := openRegular(root, name); f != nil {
		defer f.Close()
		_ = unix.Fsetxattr(int(f.Fd()), importedAttr, []byte("1"), 0) // without it, the file counts as sent later
	}
}

// marksOf reads a file's attributes. The result is zero if it has none.
func marksOf(root *rootfs.Root, name string) filetree.Found {
	f := openRegular(root, name)
	if f == nil {
		return filetree.Found{}
	}
	defer f.Close()
	value := make([]byte, 128)
	n, _ := unix.Fgetxattr(int(f.Fd()), sentAttr, value) // n is negative after an error
	fields := strings.Fields(string(value[:max(n, 0)]))
	if len(fields) != 3 || fields[0] != pathTag(name) {
		return filetree.Found{}
	}
	_, err := unix.Fgetxattr(int(f.Fd()), importedAttr, nil)
	return filetree.Found{Sent: fields[1], Adopted: fields[2] == "true", Imported: err == nil}
}

// unmarked returns those of some paths that have no sentAttr of their own. Unlike [marksOf], it opens no file.
func unmarked(root *rootfs.Root, names iter.Seq[string]) (found []string) {
	byDir := map[string][]string{}
	for name := range names {
		byDir[path.Dir(name)] = append(byDir[path.Dir(name)], name)
	}
	value := make([]byte, 128)
	for dir, inDir := range byDir {
		_ = root.WithDir(dir, func(at string) error { // a directory that a task has removed has nothing to mark
			for _, name := range inDir {
				n, _ := unix.Lgetxattr(at+"/"+path.Base(name), sentAttr, value) // n is negative after an error
				if !strings.HasPrefix(string(value[:max(n, 0)]), pathTag(name)+" ") {
					found = append(found, name)
				}
			}
			return nil
		})
	}
	return found
}

// openRegular opens a regular file. It returns nil for anything else.
func openRegular(root *rootfs.Root, name string) *os.File {
	if info, err := root.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, _ := root.File(name) // nil after an error
	return f
}

// manifests returns the directory of a volume's manifests. The store may remove it without a question.
func (f *Files) manifests(volume string) string {
	return filepath.Join(f.Volumes.Staging(volume), "manifests")
}

// manifestPath returns the file for the manifest of a version. The version comes from a user, so it is no file name.
func (v opened) manifestPath(version string) string {
	return filepath.Join(v.manifests, fmt.Sprintf("%.16x", sha256.Sum256([]byte(version))))
}

// manifest returns the manifest of a version, if the node has it.
func (v opened) manifest(version string) (_ filetree.Manifest, known bool) {
	data, err := os.ReadFile(v.manifestPath(version))
	if err != nil {
		return filetree.Manifest{}, false
	}
	m, err := filetree.DecodeManifest(data, version)
	return m, err == nil
}

func (v opened) keepManifest(m filetree.Manifest) error {
	return v.keepEncoded(m.Version(), m.Encode())
}

// keepEncoded stores the manifest of a version, and removes the oldest ones.
func (v opened) keepEncoded(version string, manifest []byte) error {
	for _, dir := range []string{filepath.Dir(v.manifests), v.manifests} { // but not that of a volume that has left
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	entries, err := os.ReadDir(v.manifests)
	if err != nil {
		return err
	}
	written := func(e fs.DirEntry) time.Time {
		if info, err := e.Info(); err == nil {
			return info.ModTime()
		}
		return time.Time{}
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return written(b).Compare(written(a)) })
	for _, old := range entries[min(len(entries), keptManifests-1):] {
		if name := filepath.Join(v.manifests, old.Name()); name != v.manifestPath(v.given().Given) {
			_ = os.Remove(name) // the next call tries again
		}
	}
	return durable.ReplaceVolatile(v.manifestPath(version), manifest)
}

func (v opened) indexPath() string { return filepath.Join(filepath.Dir(v.manifests), "sections") }

// index returns that of the volume's latest archive, or nil.
func (v opened) index() (index filetree.Index) {
	data, _ := os.ReadFile(v.indexPath())
	if gob.NewDecoder(bytes.NewReader(data)).Decode(&index) != nil {
		return nil // there is none, or a crash has cut it, so the whole archive is read
	}
	return index
}

func (v opened) keepIndex(index filetree.Index) {
	var data bytes.Buffer
	if len(index) > 0 && gob.NewEncoder(&data).Encode(index) == nil {
		_ = durable.ReplaceVolatile(v.indexPath(), data.Bytes()) // it only saves time
	}
}

// base returns what the volume was last given, as far as that is known, for a merge with the version next.
func (v opened) base(ctx context.Context, next string) (filetree.Manifest, error) {
	given, begun := v.given().Given, v.begun()
	// A merge finishes its own version's update by itself.
	if isMixed := slices.ContainsFunc(begun, func(version string) bool { return version != next }); isMixed {
		if m, known := v.mixed(begun); known {
			return m, nil
		}
	} else if m, known := v.manifest(given); known || given == "" {
		return m, nil
	}
	files, present, err := survey(ctx, v.Root)
	if err != nil || present == given {
		return filetree.NewManifest(files), err
	}
	m := filetree.NewManifest(nil)
	for name := range newView(v.Root).Below(".") {
		if sum := marksOf(v.Root, name).Sent; sum != "" {
			m.Sums[name] = sum
		}
		if ctx.Err() != nil {
			break
		}
	}
	return m, ctx.Err()
}

// view is a [filetree.Volume] that reads each file once.
type view struct {
	root *rootfs.Root
	seen map[string]filetree.Found
}

func newView(root *rootfs.Root) view {
	return view{root: root, seen: map[string]filetree.Found{".": {Dir: true}}}
}

func (v view) Look(name string) filetree.Found {
	found, seen := v.seen[name]
	if seen || !v.Look(path.Dir(name)).Dir {
		return found
	}
	switch info, err := v.root.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENAMETOOLONG):
	case err == nil && info.IsDir():
		found.Dir = true
	default:
		found = marksOf(v.root, name)
		if err == nil {
			found.Changed = info.ModTime()
		}
		if err == nil && info.Size() <= filetree.MaxSize {
			found.Sum = sumOf(v.root, name)
		}
		if found.Sum == "" {
			found.Sum = filetree.Unreadable
		}
	}
	v.seen[name] = found
	return found
}

func (v view) Below(dir string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dirs := []string{dir}; len(dirs) > 0; dirs = dirs[1:] {
			names, _ := v.root.List(dirs[0]) // a task may remove anything meanwhile
			for _, name := range names {
				name = path.Join(dirs[0], name)
				if info, err := v.root.Lstat(name); err == nil && info.IsDir() {
					dirs = append(dirs, name)
				} else if !yield(name) {
					return
				}
			}
		}
	}
}
