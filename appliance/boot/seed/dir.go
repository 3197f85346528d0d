package seed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// The files beside a node file may be archives of images, and are kept in memory.
const (
	maxFilesSize = 256 << 20
	maxFiles     = 4096
)

// FromDir reads a directory with a node file and files beside it, such as the partition
// SWARM-CONFIG. name is that of the node file, also of an empty one, and is the Source.
// After an error the seed has what was read before it.
func FromDir(dir fs.FS) (s Seed, name string, err error) {
	entries, err := fs.ReadDir(dir, ".")
	if err != nil {
		return s, "", err
	}
	name, s.Warning = pickNodeFile(entries)
	s.Source = name
	if name != "" {
		text, err := readFile(dir, name, maxSize)
		if err != nil {
			return s, name, err
		}
		s.offerNodeFile(text)
	}
	return s, name, s.readFiles(dir)
}

// readFiles adds the files below dir to the seed, within the limits on their number and total size.
func (s *Seed) readFiles(dir fs.FS) error {
	room := maxFilesSize
	count := 0
	return fs.WalkDir(dir, ".", func(name string, e fs.DirEntry, err error) error {
		count++
		switch {
		case err != nil || name == ".":
			return err
		case count > maxFiles:
			return fmt.Errorf("there are more than %d files next to the node file", maxFiles)
		case unwanted(name) && e.IsDir():
			return fs.SkipDir
		case unwanted(name) || !e.Type().IsRegular():
			return nil
		}
		content, err := readFile(dir, name, room)
		if err == nil {
			room -= len(content)
			s.offerFile(name, content)
		}
		return err
	})
}

// readFile reads a regular file. It follows no link, which could lead out of a drive.
func readFile(dir fs.FS, name string, limit int) ([]byte, error) {
	switch fi, err := fs.Lstat(dir, name); {
	case err != nil:
		return nil, err
	case !fi.Mode().IsRegular():
		return nil, fmt.Errorf("read %s: it is not a regular file", name)
	case fi.Size() > int64(limit):
		return nil, fmt.Errorf("read %s: it is larger than %d bytes", name, limit)
	}
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	content, err := readAll(f, limit)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return content, nil
}

// pickNodeFile returns the name of the node file in a directory. Some editors add .txt to
// the name, and file managers hide it. Of two files the newer one is used.
func pickNodeFile(entries []fs.DirEntry) (name, warning string) {
	var found []fs.FileInfo
	for _, e := range entries {
		if fi, err := e.Info(); err == nil && !e.IsDir() && isNodeFile(e.Name()) {
			found = append(found, fi)
		}
	}
	if len(found) == 0 {
		return "", ""
	}
	// The newest comes first, and of two with the same time the one with the longer name.
	slices.SortStableFunc(found, func(a, b fs.FileInfo) int {
		return cmp.Or(b.ModTime().Compare(a.ModTime()), cmp.Compare(len(b.Name()), len(a.Name())))
	})
	if len(found) > 1 {
		warning = fmt.Sprintf("Found two node files: using %s and ignoring the older %s. Remove one of them.", found[0].Name(), found[1].Name())
	}
	return found[0].Name(), warning
}

func isNodeFile(name string) bool {
	name = strings.TrimSuffix(strings.ToLower(name), ".txt")
	return name == "swarm.yaml" || name == "swarm.yml"
}

// unwanted reports whether a file is not taken: the node file itself, and the files
// that other systems write to every disk.
func unwanted(name string) bool {
	base := strings.ToLower(path.Base(name))
	ownNodeFile := !strings.Contains(name, "/") && isNodeFile(name)
	hidden := base[0] == '.'
	clutter := slices.Contains([]string{"readme.txt", "system volume information", "$recycle.bin", "desktop.ini", "thumbs.db"}, base)
	return ownNodeFile || hidden || clutter
}
