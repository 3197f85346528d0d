package folders

import (
	"archive/tar"
	"io/fs"
	"path"
	"strings"
	"time"

	"skep/admin/cli/localfiles"
	"skep/exec/filetree"
)

// listing describes the files of a local folder, so that they can be compared with a volume's or a node's copy.
type listing struct {
	files []localFile
	// entries counts the files and the directories.
	entries int
	// version is a hash of all files. If the folder is too large to be sent in secrets, version is empty, and the
	// files are not hashed in advance.
	version string
}

// localFile is a regular file or a symbolic link in a listing.
type localFile struct {
	filetree.File
	mode fs.FileMode
	// onDisk is the path of a regular file, and link the target of a link.
	onDisk, link string
	// arrived is when the file's directory last changed. Moving a file keeps its own time, so only this shows that
	// the file may be new in the folder.
	arrived time.Time
	// mustRun is set if a copy differs unless it is executable.
	mustRun bool
}

// stat returns the listing of the files that the archive would have, without hashes, and their size.
func (a archive) stat() (l listing, size int64, _ error) {
	dirs := map[string]time.Time{}
	err := a.walk(func(h *tar.Header, file string) error {
		l.entries++
		size += h.Size
		if h.Typeflag == tar.TypeDir {
			dirs[h.Name] = h.ModTime
			return nil
		}
		f := filetree.File{Path: h.Name, Size: h.Size, Changed: h.ModTime}
		l.files = append(l.files, localFile{File: f, mode: h.FileInfo().Mode(), onDisk: file, link: h.Linkname, arrived: dirs[path.Dir(h.Name)]})
		return nil
	})
	return l, size, err
}

// list returns the listing of the files that the archive would have.
func (a archive) list() (listing, error) {
	l, size, err := a.stat()
	if err != nil || !(filetree.Usage{Size: size, Entries: l.entries + 1}).Fits() {
		return l, err
	}
	err = localfiles.Each(l.files, func(f *localFile) (err error) {
		if f.onDisk != "" {
			a.snapshot.load(f.onDisk, f.Size)
		}
		if loaded := a.snapshot.loaded(f.onDisk); loaded != nil {
			f.Sum = loaded.sum(f.mode)
		} else {
			f.Sum, err = f.sum()
		}
		return err
	})
	if err != nil {
		return l, err
	}
	files := make([]filetree.File, len(l.files))
	for i, f := range l.files {
		files[i] = f.File
	}
	l.version = filetree.Version(files)
	return l, nil
}

// sum returns the hash of the file's mode and its content, or of its target if it is a link.
func (f localFile) sum() (string, error) {
	switch {
	case f.Sum != "":
		return f.Sum, nil
	case f.onDisk == "":
		return filetree.Sum(f.mode, strings.NewReader(f.link))
	}
	content, err := localfiles.Open(f.onDisk)
	if err != nil {
		return "", err
	}
	defer content.Close()
	return filetree.Sum(f.mode, content)
}

// differs reports whether f has other content than a node's copy of it. A file that cannot be read differs.
func (f localFile) differs(theirs filetree.File) bool {
	switch {
	case f.Size != theirs.Size:
		return true
	case f.Size > filetree.MaxSize: // too large to hash, so compare the times, which a copy keeps to within a second
		return f.Changed.Sub(theirs.Changed).Abs() > time.Second
	}
	sum, err := f.sum()
	return err != nil || !filetree.SameContent(sum, theirs.Sum) || f.mustRun && !filetree.IsExecutable(theirs.Sum)
}
