package folders

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/exec/filetree"
)

// A deploy sends only the parts that the swarm lacks. But in one compressed stream, an edit changes all later bytes. So
// each section of the tar ([filetree.Cutter]) is compressed by itself. Joined, they are a valid gzip file.

const (
	leastSection = 512 << 10
	// mostParts is how many full parts a service may have.
	mostParts = filetree.MaxPacked / filetree.PartSize
)

// part is a piece of a tree that fits into a secret.
type part struct {
	Name string
	Size int
	// data is nil for a part that the swarm has, and that was not made again.
	data []byte
}

// section is a run of an archive's entries.
type section struct {
	entries []entry
	// isLast is set if the tar ends with it.
	isLast bool
	// key is a hash of all that decides its bytes.
	key   string
	files []filetree.File
	parts []part
}

// entry is an entry of a tar. file is its path on this machine, if it is a regular file.
type entry struct {
	*tar.Header
	file string
}

// pack returns the archive's parts, and the version of the files that are in them. It does not compress the sections
// that sent has, and also returns what the next deploy may take for that.
func (a archive) pack(stack string, sent sentSections) (all []part, version string, packed sentSections, _ error) {
	var packing errgroup.Group
	packing.SetLimit(runtime.GOMAXPROCS(0))
	sections, cutter := []*section{{}}, filetree.Cutter{Least: leastSection}
	err := a.each(func(h *tar.Header, file string) error {
		s := sections[len(sections)-1]
		s.entries = append(s.entries, entry{h, file})
		if h.Typeflag != tar.TypeDir && cutter.Ends(h) {
			sections = append(sections, &section{})
			packing.Go(func() error { return s.pack(a, stack, sent) })
		}
		return nil
	})
	if err == nil {
		last := sections[len(sections)-1]
		last.isLast = true
		err = last.pack(a, stack, sent)
	}
	if err = cmp.Or(packing.Wait(), err); err != nil {
		return nil, "", nil, err
	}
	var files []filetree.File
	packed = sentSections{}
	for _, s := range sections {
		all, files, packed[s.key] = append(all, s.parts...), append(files, s.files...), s.parts
	}
	switch {
	case len(sections) == 1:
		return all, filetree.Version(files), nil, nil
	case len(all) > mostParts && len(sent) > 0: // to fill the parts takes the data of all
		return a.pack(stack, nil)
	}
	all, err = finishParts(stack, all)
	return all, filetree.Version(files), packed, err
}

// pack sets the section's key, files and parts.
func (s *section) pack(a archive, stack string, sent sentSections) error {
	// The key and the parts must be of the same bytes, so no file is read twice.
	contents, key := make([][]byte, len(s.entries)), sha256.New()
	for i, e := range s.entries {
		content, err := a.read(e)
		if err != nil {
			return err
		}
		sum := content.sum(e.FileInfo().Mode())
		if e.Typeflag != tar.TypeDir {
			s.files = append(s.files, filetree.File{Path: strings.TrimPrefix(e.Name, filetree.Top+"/"), Sum: sum})
		}
		if e.file != "" {
			contents[i] = content.data
		}
		_, _ = fmt.Fprint(key, e.Name, "\x00", sum, " ", e.Mode, e.Uid, e.Gid, e.ModTime.Unix(), " ", e.PAXRecords[filetree.IgnoreRecord], "\x00")
	}
	s.key = fmt.Sprintf("%x %t", key.Sum(nil), s.isLast)
	if s.parts = sent[s.key]; s.parts != nil {
		return nil
	}
	var zipped bytes.Buffer
	err := s.compress(&zipped, contents)
	s.parts = cutParts(stack, zipped.Bytes())
	return err
}

// read returns the content of an entry, which for a link is its target.
func (a archive) read(e entry) (*loadedFile, error) {
	if e.file == "" {
		return &loadedFile{data: []byte(e.Linkname)}, nil
	}
	if f := a.snapshot.whole(e.file, e.Size); f != nil {
		return f, nil
	}
	var content bytes.Buffer
	err := a.copyContent(&content, e.file, e.Size)
	return &loadedFile{data: content.Bytes()}, err
}

func (s *section) compress(to io.Writer, contents [][]byte) error {
	zipped := gzip.NewWriter(to)
	w := tar.NewWriter(zipped)
	for i, e := range s.entries {
		if err := w.WriteHeader(e.Header); err != nil {
			return err
		}
		if _, err := w.Write(contents[i]); err != nil {
			return err
		}
	}
	if s.isLast {
		return cmp.Or(w.Close(), zipped.Close())
	}
	return cmp.Or(w.Flush(), zipped.Close())
}

func cutParts(stack string, zipped []byte) (all []part) {
	for data := range slices.Chunk(zipped, filetree.PartSize) {
		all = append(all, part{Name: api.PartName(stack, data), Size: len(data), data: data})
	}
	return all
}

// finishParts returns the parts of a tree, for those of its several sections.
func finishParts(stack string, all []part) ([]part, error) {
	if len(all) > mostParts { // a client of 1.2.0 takes each part for full, and would refuse the tree as too large
		var joined []byte
		for _, p := range all {
			joined = append(joined, p.data...)
		}
		all = cutParts(stack, joined)
	}
	// The labels of the last part describe the whole tree, so no other tree may end with the same part.
	names := sha256.New()
	for _, p := range all {
		_, _ = fmt.Fprintln(names, p.Name)
	}
	var last bytes.Buffer
	w := gzip.NewWriter(&last)
	w.Comment = fmt.Sprintf("%x", names.Sum(nil))
	err := w.Close()
	return append(all, cutParts(stack, last.Bytes())...), err
}
