package fileaccess

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/exec/filetree"
	"skep/exec/rootfs"
	"skep/store/errkind"
)

// Each deploy records the version that it gave the volume of a project's folder, which is a hash of the files (package
// filetree). The next deploy asks how its own version compares with that, and with the volume's present files.

// givenAttr is the extended attribute of a volume's directory that says when a deployment last put files
// there, and their version. It is kept with the data, so that copies, moves and backups carry it along.
const givenAttr = "user.skep.folder"

// given reads givenAttr. It returns the zero State for a volume without the attribute, which counts as written unless it
// is empty.
func (v opened) given() (s filetree.State) {
	value := make([]byte, 128)
	n, err := unix.Getxattr(v.dir, givenAttr, value)
	if err != nil {
		return s
	}
	when, version, _ := strings.Cut(string(value[:n]), " ")
	nanoseconds, _ := strconv.ParseInt(when, 10, 64) // a damaged time only makes more files look edited
	return filetree.State{Given: version, Since: time.Unix(0, nanoseconds)}
}

// noteGiven records durably that the volume got a version at some time.
func (v opened) noteGiven(version string, since time.Time) error {
	err := unix.Setxattr(v.dir, givenAttr, fmt.Appendf(nil, "%d %s", since.UnixNano(), version), 0)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil // without attributes the volume counts as written, so deploys only report their edits
	}
	if err != nil {
		return fmt.Errorf("record the version of volume %s: %w", v.name, err)
	}
	return v.sync(unix.Fsync)
}

// state returns the version that a volume was given, with its present files and their version.
func (v opened) state(ctx context.Context) (s filetree.State, err error) {
	s = v.given()
	s.Files, s.Version, err = survey(ctx, v.Root)
	return s, err
}

// survey lists and hashes all files below root, and returns them with their version. It returns neither if they exceed
// the limits of package filetree, because no deploy can have sent so much.
func survey(ctx context.Context, root *rootfs.Root) (files []filetree.File, version string, _ error) {
	var used filetree.Usage
	for dirs := []string{"."}; len(dirs) > 0; dirs = dirs[1:] {
		names, err := root.List(dirs[0])
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a task may remove anything meanwhile
			return nil, "", err
		}
		for _, name := range names {
			name = path.Join(dirs[0], name)
			switch info, err := root.Lstat(name); {
			case errors.Is(err, fs.ErrNotExist):
			case err != nil:
				return nil, "", err
			case info.IsDir():
				dirs = append(dirs, name)
			default:
				files = append(files, fileOf(name, info))
				used.Size += files[len(files)-1].Size
			}
			used.Entries++
			if !used.Fits() {
				return nil, "", nil
			}
		}
	}
	for i := range files {
		if err := ctx.Err(); err != nil {
			return nil, "", err
		}
		files[i].Sum = sumOf(root, files[i].Path)
	}
	return files, filetree.Version(files), nil
}

func fileOf(name string, info fs.FileInfo) filetree.File {
	f := filetree.File{Path: name, Changed: info.ModTime()}
	if info.Mode().IsRegular() {
		f.Size = info.Size()
	}
	return f
}

// sumOf returns the hash of a file or a link, or "" if it cannot be read, as with a socket. No file of a project has
// that hash, so the volume then counts as written.
func sumOf(root *rootfs.Root, name string) string {
	if target, err := root.Readlink(name); err == nil {
		sum, _ := filetree.Sum(fs.ModeSymlink, strings.NewReader(target)) // a text cannot fail
		return sum
	}
	f, err := root.File(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	sum, err := filetree.Sum(info.Mode(), f)
	if err != nil {
		return ""
	}
	return sum
}

// Compare tells a deploy how a volume differs from the project's folder that q describes. It may write: a volume that
// has no givenAttr gets one if q asks for that and its files are unchanged.
func (f *Files) Compare(ctx context.Context, volume string, q filetree.Question) (s filetree.State, err error) {
	mayWrite := q.Record || !q.Since.IsZero()
	err = f.with(ctx, volume, mayWrite, func(v opened) (err error) {
		s = v.given()
		if q.Version != "" && s.Given == q.Version {
			if m, _ := v.manifest(q.Version); q.Merge && len(q.Manifest) == 0 && len(m.LeftOut)+len(m.Spared) > 0 {
				s.Change = &filetree.Change{LeftOut: m.LeftOut, Spared: m.Spared} // the leader asks at the end of a release
			}
			return nil // the folder has not changed since the volume got it
		}
		if q.Merge {
			s.Change, err = v.tryMerge(ctx, q)
			return err
		}
		if len(q.Files) > 0 {
			s.Files = describe(v.Root, q.Files)
			return nil
		}
		if s, err = v.state(ctx); err != nil {
			return err
		}
		if s.Claimable(q.Version, q.Since) {
			return v.noteGiven(q.Version, q.Since)
		}
		return nil
	})
	return s, err
}

// tryMerge returns what the version of a question would change, or nil if its files are unknown.
func (v opened) tryMerge(ctx context.Context, q filetree.Question) (_ *filetree.Change, err error) {
	var next filetree.Manifest
	var decoding errgroup.Group // beside the base, which takes as long
	if len(q.Manifest) > 0 {
		decoding.Go(func() (err error) {
			next, err = filetree.DecodeManifest(q.Manifest, q.Version)
			return err
		})
	} else if stored, known := v.manifest(q.Version); known {
		next = stored
	} else {
		return nil, nil
	}
	base, err := v.base(ctx, q.Version)
	if invalid := decoding.Wait(); invalid != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "Manifest: %v", invalid)
	}
	if err != nil {
		return nil, err
	}
	present := newView(v.Root)
	change := filetree.Merge(base, next, present)
	hasEdits := len(change.Place)+len(change.Remove)+len(change.Conflicts) > 0
	if !q.Record || hasEdits && !q.Taken || v.given().Given != "" {
		return &change, nil
	}
	for _, name := range change.Adopt {
		info, err := v.Lstat(name)
		markSent(v.Root, name, next.Sums[name], err != nil || info.ModTime().After(q.Since))
	}
	for _, name := range change.Conflicts {
		if have := present.Look(name).Sum; filetree.SameContent(next.Sums[name], have) { // only the mode differs
			markSent(v.Root, name, have, true)
		}
	}
	next.LeftOut = change.Place // the volume lacks them, and no task has removed them
	// The next version may come from a clone without vendor. Only these marks then show that it is not the tasks' own.
	rules := next.Ignore.Rules()
	for name, sum := range next.Sums {
		isLibrary := rules.IsBuilt(rules.IgnoredDir(name)) && !filetree.InCache(name)
		if isLibrary && present.Look(name).Sum == sum {
			markSent(v.Root, name, sum, false)
		}
	}
	return &change, errors.Join(v.keepManifest(next), v.noteGiven(q.Version, time.Now()))
}

// OfNode describes those of the asked files that exist on this node's own file system. Their paths are absolute.
// One that ends in a slash stands for the first files below that directory, which are not read.
func (*Files) OfNode(asked []filetree.File) ([]filetree.File, error) {
	root, err := rootfs.Open("/")
	if err != nil {
		return nil, err
	}
	defer root.Close()
	files := describe(root, asked)
	for _, f := range asked {
		if strings.HasSuffix(f.Path, "/") {
			files = append(files, filesBelow(f.Path)...)
		}
	}
	return files, nil
}

// filesBelow lists the files in a directory of this node and below it, except those of a git repository.
func filesBelow(dir string) (files []filetree.File) {
	const most = 50000
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error { // what cannot be read is left out
		switch {
		case len(files) == most:
			return fs.SkipAll
		case err == nil && d.IsDir() && d.Name() == ".git":
			return fs.SkipDir
		case err == nil && !d.IsDir():
			files = append(files, filetree.File{Path: dir + name})
		}
		return nil
	})
	return files
}

// describe returns those of the asked files that exist below root. It hashes a file only if it has the asked size,
// because otherwise it is known to differ.
func describe(root *rootfs.Root, asked []filetree.File) (files []filetree.File) {
	for _, theirs := range asked {
		info, err := root.Lstat(theirs.Path)
		if err != nil {
			continue
		}
		ours := fileOf(theirs.Path, info)
		if ours.Size == theirs.Size && ours.Size <= filetree.MaxSize {
			ours.Sum = sumOf(root, ours.Path)
		}
		files = append(files, ours)
	}
	return files
}
