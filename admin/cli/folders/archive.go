package folders

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"skep/admin/cli/localfiles"
	"skep/admin/mounts"
	"skep/exec/filetree"
)

// Local files reach the swarm as tar archives. A container should find in them what a bind mount would have shown it
// under Compose, including the mount points that dockerd would have created. This file walks a local path to produce
// such an archive.

// look describes a local path. A path that does not exist is not an error.
func look(source string) (mounts.Entry, error) {
	info, err := os.Stat(source)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return mounts.Entry{}, nil
	case errors.Is(err, fs.ErrPermission):
		return mounts.Entry{Exists: true, Dir: true}, nil // reported later, if the path has to be read
	case err != nil:
		return mounts.Entry{}, err
	case !info.IsDir():
		return mounts.Entry{Exists: true, Empty: info.Size() == 0, Special: !info.Mode().IsRegular()}, nil
	}
	names, err := os.ReadDir(source)
	isContent := func(e fs.DirEntry) bool { return !filetree.IsPlaceholder(e.Name()) }
	return mounts.Entry{Exists: true, Dir: true, Empty: err == nil && !slices.ContainsFunc(names, isContent)}, nil
}

// ownersCount is set on Linux, where a bind mount shows a container the owners and modes of the local files. On
// macOS and Windows, Docker lets every user of the container read and write them.
const ownersCount = runtime.GOOS == "linux"

// archive is a file or a folder of this machine as the entries of a tar.
type archive struct {
	source string
	// top is the name of the first entry.
	top string
	// dirs are paths below source that are added as directories if they are missing. hollow are directories that are
	// archived without their content, because other volumes are mounted over them.
	dirs, hollow []string
	// points are mount points of single files below source. They are added as empty files if they are missing.
	points []string
	// skip reports whether a path below source is left out.
	skip func(rel string, isDir bool) bool
	// ignore is sent with the first entry. It may be nil.
	ignore *filetree.Ignore
	// timeless leaves the times out, so that the same files give the same bytes.
	timeless bool
	// belowTop adds a first entry for the parent directory of top.
	belowTop bool
	// amend changes each entry. It may be nil.
	amend func(*tar.Header)
	// snapshot may be nil.
	snapshot *snapshot
}

func isGit(rel string, _ bool) bool { return path.Base(rel) == ".git" }

// walk calls visit with each entry, and with its path on this machine if it is a regular file.
func (a archive) walk(visit func(h *tar.Header, file string) error) error {
	seen := map[string]bool{}
	root, err := filepath.EvalSymlinks(a.source) // a mount follows a link at its source
	if errors.Is(err, fs.ErrNotExist) {
		return a.addMissing(seen, visit)
	}
	if err != nil {
		return err
	}
	tree := snapshotFS{snapshot: a.snapshot, root: root}
	err = fs.WalkDir(tree, ".", func(rel string, d fs.DirEntry, err error) error {
		file := tree.path(rel)
		if rel == "." {
			rel = ""
		}
		supportedType := d != nil && (d.IsDir() || d.Type().IsRegular() || d.Type() == fs.ModeSymlink)
		if err != nil || !supportedType {
			return err
		}
		skipped := rel != "" && a.skip(rel, d.IsDir())
		if !skipped {
			seen[rel] = true
			// A mount point below a link is really at the link's target, so it is not created here.
			belowNonDir := func(point string) bool { return !d.IsDir() && strings.HasPrefix(point, rel+"/") }
			a.points = slices.DeleteFunc(slices.Clone(a.points), belowNonDir)
			err = a.visitFile(file, rel, d, visit)
		}
		if err == nil && d.IsDir() && (skipped || slices.Contains(a.hollow, rel)) {
			return fs.SkipDir
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.addMissing(seen, visit)
}

func (a archive) visitFile(file, rel string, d fs.DirEntry, visit func(*tar.Header, string) error) error {
	info, err := d.Info()
	link := ""
	if err == nil && d.Type() == fs.ModeSymlink {
		link, err = os.Readlink(file)
	}
	if err != nil {
		return err
	}
	h, err := tar.FileInfoHeader(info, filepath.ToSlash(link))
	if err != nil {
		return err
	}
	if !d.Type().IsRegular() {
		file = ""
	}
	return visit(a.complete(h, rel), file)
}

// complete gives a header its name in the archive, and adjusts its time, owner and mode.
func (a archive) complete(h *tar.Header, rel string) *tar.Header {
	h.Name, h.Uname, h.Gname = path.Join(a.top, rel), "", ""
	if a.timeless {
		h.ModTime = time.Unix(0, 0)
	}
	if !ownersCount {
		h.Uid, h.Gid = 0, 0
		h.Mode |= 0o666
		executable := h.Mode&0o100 != 0 || runtime.GOOS == "windows" // Windows has no bit for it
		if h.Typeflag == tar.TypeDir || executable {
			h.Mode |= 0o111
		}
	}
	if a.amend != nil {
		a.amend(h)
	}
	return h
}

// addMissing visits the directories and files that dockerd would make for the mounts.
func (a archive) addMissing(seen map[string]bool, visit func(*tar.Header, string) error) error {
	missing := []string{""}
	for _, dir := range slices.Concat(a.dirs, a.hollow, a.points) {
		for ; dir != "." && dir != ""; dir = path.Dir(dir) {
			missing = append(missing, dir)
		}
	}
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(missing))) {
		if seen[dir] {
			continue
		}
		h := &tar.Header{Typeflag: tar.TypeDir, Mode: 0o755, ModTime: time.Now()}
		if slices.Contains(a.points, dir) {
			h.Typeflag, h.Mode = tar.TypeReg, 0o644
		}
		if err := visit(a.complete(h, dir), ""); err != nil {
			return err
		}
	}
	return nil
}

// each is [archive.walk] with all that the tar has beside the files.
func (a archive) each(visit func(h *tar.Header, file string) error) error {
	withRules := func(h *tar.Header) *tar.Header {
		if a.ignore != nil && h.Name == filetree.Top {
			rules, _ := json.Marshal(a.ignore) //nolint:errchkjson // texts cannot fail
			h.PAXRecords = map[string]string{filetree.IgnoreRecord: string(rules)}
		}
		return h
	}
	if a.belowTop {
		if err := visit(withRules(&tar.Header{Name: path.Dir(a.top), Typeflag: tar.TypeDir, Mode: 0o755}), ""); err != nil {
			return err
		}
	}
	return a.walk(func(h *tar.Header, file string) error { return visit(withRules(h), file) })
}

// writeEntry adds an entry of [archive.each] to a tar.
func (a archive) writeEntry(w *tar.Writer, h *tar.Header, file string) error {
	if err := w.WriteHeader(h); err != nil || file == "" {
		return err
	}
	return a.copyContent(w, file, h.Size)
}

// copyContent writes the first bytes of a file, which must have so many.
func (a archive) copyContent(to io.Writer, file string, size int64) error {
	if f := a.snapshot.whole(file, size); f != nil {
		_, err := to.Write(f.data)
		return err
	}
	f, err := localfiles.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	content := &io.LimitedReader{R: f, N: size}
	if err = filetree.Copy(to, content); err == nil && content.N > 0 {
		return errChanged(file)
	}
	return err
}

func errChanged(name string) error {
	return fmt.Errorf("%s has changed while it was read: stop the program that writes it", name)
}

// write writes the archive as a tar.
func (a archive) write(to io.Writer) error {
	w := tar.NewWriter(to)
	if err := a.each(func(h *tar.Header, file string) error { return a.writeEntry(w, h, file) }); err != nil {
		return err
	}
	return w.Close()
}
