package buildspec

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"io"

	"github.com/containerd/errdefs"

	"skep/exec/filetree"
	"skep/store/errkind"
)

// The node keeps the context of skep build, and the next build sends only the sections that differ (package filetree).
// A section is named by a hash of its headers and contents, so no size or time stands in for a file's content. The
// node hashes what arrives itself, because a file may have changed since the client has hashed it.

// SectionsPath is the route that lists the sections which the node has of the context in the parameter "name".
const SectionsPath = "/skep/build/sections"

const (
	leastSection = 128 << 10
	// maxUpdate limits the JSON of an [Update]. It is enough for a context of 100 GB in small files.
	maxUpdate = 32 << 20
)

// Update begins the data of a [ContextUpdate], as one line of JSON. A tar with the other sections follows.
type Update struct {
	Dockerfile []byte
	// Kept are the sections that stay. If the node lacks one, it refuses the build with a conflict.
	Kept []string
}

// ReadUpdate returns the two parts of a [ContextUpdate].
func ReadUpdate(data io.Reader) (u Update, archive io.Reader, _ error) {
	limited := &io.LimitedReader{R: data, N: maxUpdate}
	buffered := bufio.NewReader(limited)
	line, err := buffered.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &u)
	}
	if err != nil {
		return u, nil, errkind.Errorf(errdefs.ErrInvalidArgument, "read the update of the build context: %v; want a line of JSON of at most %d bytes, and a tar", err, maxUpdate)
	}
	return u, io.MultiReader(buffered, data), nil
}

// Sections names the sections of a context, whose entries it gets in their order.
type Sections struct {
	cutter filetree.Cutter
	hash   hash.Hash
}

// NewSections returns that for the start of a section.
func NewSections() *Sections {
	return &Sections{cutter: filetree.Cutter{Least: leastSection}, hash: sha256.New()}
}

// Add adds an entry, with the SHA-256 of its content. It reports whether that ends a section.
func (s *Sections) Add(h *tar.Header, content []byte) bool {
	_, _ = fmt.Fprintf(s.hash, "%s\x00%s\x00%c %o %d %x\n", h.Name, h.Linkname, h.Typeflag, h.Mode, h.ModTime.Unix(), content) // a hash cannot fail
	return s.cutter.Ends(h)
}

// End returns the name of the section that has ended, or of the last one.
func (s *Sections) End() string {
	defer s.hash.Reset()
	return fmt.Sprintf("%.16x", s.hash.Sum(nil))
}
