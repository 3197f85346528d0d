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

	"skep/exec/filetree"
)

// A deploy sends only the parts that the swarm lacks. But in one compressed stream, an edit changes all later bytes. So
// each section of the tar ([filetree.Cutter]) is compressed by itself. Joined, they are a valid gzip file.

const (
	leastSection = 512 << 10
	// mostParts is how many full parts a service may have.
	mostParts = filetree.MaxPacked / filetree.PartSize
)

// pack returns the data of the archive's parts, and the version of the files that are in them.
func (a archive) pack() (data [][]byte, version string, _ error) {
	var (
		plain       bytes.Buffer
		sections    []*bytes.Buffer
		compressing errgroup.Group
		files       []filetree.File
	)
	compressing.SetLimit(runtime.GOMAXPROCS(0))
	cut := func() {
		section, content := new(bytes.Buffer), bytes.Clone(plain.Bytes())
		sections = append(sections, section)
		plain.Reset()
		compressing.Go(func() error { return compress(section, content, "") })
	}
	w, cutter := tar.NewWriter(&plain), filetree.Cutter{Least: leastSection}
	err := a.each(func(h *tar.Header, content io.Reader) error {
		if err := w.WriteHeader(h); err != nil || h.Typeflag == tar.TypeDir {
			return err
		}
		if h.Typeflag == tar.TypeReg {
			content = io.TeeReader(content, w)
		}
		sum, err := filetree.Sum(h.FileInfo().Mode(), content)
		files = append(files, filetree.File{Path: strings.TrimPrefix(h.Name, filetree.Top+"/"), Sum: sum})
		if err == nil && cutter.Ends(h) && w.Flush() == nil { // it fails for a short file, which each reports
			cut()
		}
		return err
	})
	if err == nil {
		err = w.Close()
		cut()
	}
	if err = cmp.Or(err, compressing.Wait()); err != nil {
		return nil, "", err
	}
	data, err = partsOf(sections)
	return data, filetree.Version(files), err
}

func compress(to io.Writer, content []byte, comment string) error {
	w := gzip.NewWriter(to)
	w.Comment = comment
	_, err := w.Write(content)
	return cmp.Or(err, w.Close())
}

// partsOf cuts the compressed sections of a tree into parts.
func partsOf(sections []*bytes.Buffer) (data [][]byte, _ error) {
	sum := sha256.New()
	for _, section := range sections {
		data = slices.AppendSeq(data, slices.Chunk(section.Bytes(), filetree.PartSize))
		sum.Write(section.Bytes())
	}
	if len(sections) == 1 {
		return data, nil
	}
	// The labels of the last part describe the whole tree, so no other tree may end with the same part.
	var last bytes.Buffer
	err := compress(&last, nil, fmt.Sprintf("%x", sum.Sum(nil)))
	if len(data) > mostParts { // a client of 1.2.0 takes each part for full, and would refuse the tree as too large
		data = slices.Collect(slices.Chunk(slices.Concat(data...), filetree.PartSize))
	}
	return append(data, last.Bytes()), err
}
