package fileaccess

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
	"skep/exec/rootfs"
)

// givenAttr is the extended attribute of a volume's directory that says when a deployment last put files
// there, and their version. It is kept with the data, so that copies, moves and backups carry it along.
const givenAttr = "user.skep.folder"

// given reads that attribute. A volume without it counts as written, unless it is empty.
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

func (v opened) noteGiven(version string, since time.Time) error {
	err := unix.Setxattr(v.dir, givenAttr, fmt.Appendf(nil, "%d %s", since.UnixNano(), version), 0)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil // on such a file system edits are named, and not applied
	}
	if err != nil {
		return fmt.Errorf("note the version of volume %s: %w", v.name, err)
	}
	return v.sync(unix.Fsync)
}

// state returns what a volume was given, and what it has.
func (v opened) state(ctx context.Context) (s filetree.State, err error) {
	s = v.given()
	s.Files, s.Version, err = survey(ctx, v.Root)
	return s, err
}

// survey returns the files of a directory and their version, or neither if there are too many to travel.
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
			if used.Entries++; !used.Fits() {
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

// sumOf returns "" for what cannot be read, such as a socket. No folder has that sum, so it counts as written.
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

// Compare answers a question about a volume that stands for a folder.
func (f *Files) Compare(ctx context.Context, volume string, q filetree.Question) (s filetree.State, err error) {
	err = f.with(ctx, volume, !q.Since.IsZero(), func(v opened) (err error) {
		if s = v.given(); q.Version != "" && s.Given == q.Version {
			return nil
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

// OfNode returns those of some files that this node has, by their absolute paths.
func (*Files) OfNode(asked []filetree.File) ([]filetree.File, error) {
	root, err := rootfs.Open("/")
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return describe(root, asked), nil
}

// describe returns those of some files that are there, and reads those that have the same size.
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
