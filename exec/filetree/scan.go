package filetree

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// A large tree is a series of gzip members, one for each section (sections.go). An edit leaves most of them as they
// were, so a scan leaves an index of what it has found in each, and the next scan reads only the new ones.

// Scan describes a packed folder.
type Scan struct {
	Manifest Manifest
	// Edits is a tree with all directories of the folder, and with its edited files.
	Edits []byte
	// Index is nil for a tree of one section.
	Index Index
}

// Index speeds up the scan of a similar tree.
type Index []section

// section describes one gzip member of a tree.
type section struct {
	// Packed is its length, and Sum the hash of those bytes. End is gzip's checksum and size, by which it is found.
	Packed int
	Sum    [sha256.Size]byte
	End    string
	Used   Usage
	Dirs   []sectionDir
	// Names and Sums are those of its other entries, as in a [Manifest].
	Names, Sums []string
}

type sectionDir struct {
	Name     string
	Mode     int64
	UID, GID int
}

// begins reports whether packed begins with the section.
func (s section) begins(packed []byte) bool {
	return s.Packed > 0 && s.Packed <= len(packed) && bytes.HasSuffix(packed[:s.Packed], []byte(s.End)) && sha256.Sum256(packed[:s.Packed]) == s.Sum
}

// ScanTree reads a packed folder, which must have the given version. packed is nil for a folder without files. isEdited
// chooses the files for [Scan.Edits], and may be asked twice. Without it there is no such tree. index is that of any
// earlier scan, or nil.
func ScanTree(packed []byte, version string, index Index, isEdited func(name, sum string) bool) (Scan, error) {
	s := scanner{isEdited: isEdited, known: index, manifest: NewManifest(nil)}
	if packed == nil {
		return Scan{Manifest: s.manifest}, s.manifest.check(version)
	}
	var edits bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&edits, gzip.BestSpeed) // the level is valid
	s.edits = tar.NewWriter(zipped)
	err := s.scan(packed)
	if err = cmp.Or(errors.Join(err, s.manifest.check(version)), s.edits.Close(), zipped.Close()); err != nil && s.known != nil {
		return ScanTree(packed, version, nil, isEdited) // a damaged index must not refuse a tree
	}
	if len(s.found) == 1 {
		s.found = nil
	}
	return Scan{Manifest: s.manifest, Edits: edits.Bytes(), Index: s.found}, err
}

type scanner struct {
	isEdited func(name, sum string) bool
	// known are the sections of the index, and found those of this tree that have entries.
	known, found Index
	manifest     Manifest
	used         Usage
	edits        *tar.Writer
	plain        gzip.Reader
	content      bytes.Buffer
}

func (s *scanner) scan(packed []byte) (err error) {
	// The first section is always read, because its first entry has the rules of git.
	for first := true; first || len(packed) > 0; first = false {
		var next section
		if i := slices.IndexFunc(s.known, func(k section) bool { return k.begins(packed) }); i >= 0 && !first && s.maySkip(s.known[i]) {
			next, err = s.known[i], s.recall(s.known[i])
		} else {
			next, err = s.read(packed, first)
		}
		if err != nil {
			return err
		}
		for i, name := range next.Names {
			s.manifest.Sums[name] = next.Sums[i]
		}
		if next.Used.Entries > 0 {
			s.found = append(s.found, next)
		}
		packed = packed[next.Packed:]
	}
	return nil
}

// maySkip reports whether nothing is needed of a known section but what the index has.
func (s *scanner) maySkip(known section) bool {
	if len(known.Names) != len(known.Sums) || !s.usedWith(known).Fits() { // to read it gives the error
		return false
	}
	for i, name := range known.Names {
		if s.isEdited != nil && s.isEdited(name, known.Sums[i]) {
			return false
		}
	}
	return true
}

func (s *scanner) usedWith(known section) Usage {
	return Usage{Size: s.used.Size + known.Used.Size, Entries: s.used.Entries + known.Used.Entries}
}

// recall stands in for [scanner.read].
func (s *scanner) recall(known section) error {
	s.used = s.usedWith(known)
	for _, d := range known.Dirs {
		if err := s.addEdit(&tar.Header{Typeflag: tar.TypeDir, Name: d.Name, Mode: d.Mode, Uid: d.UID, Gid: d.GID}, nil); err != nil {
			return err
		}
	}
	return nil
}

// read reads the section with which packed begins.
func (s *scanner) read(packed []byte, first bool) (found section, _ error) {
	rest := bytes.NewReader(packed) // gzip takes no more bytes from this type than it needs
	if err := s.plain.Reset(rest); err != nil {
		return found, fmt.Errorf("read the archive: %w", err)
	}
	s.plain.Multistream(false)
	before := s.used
	err := eachInTar(&s.plain, first, &s.used, func(h *tar.Header, data io.Reader, first bool) error { return s.visit(&found, h, data, first) })
	if err != nil {
		return found, err
	}
	if _, err = io.CopyN(io.Discard, &s.plain, 1); !errors.Is(err, io.EOF) { // only this reads the member's checksum
		return found, fmt.Errorf("read the archive: %w", cmp.Or(err, errors.New("unexpected data after the end-of-archive marker")))
	}
	const trailer = 8
	found.Packed = len(packed) - rest.Len()
	found.Sum = sha256.Sum256(packed[:found.Packed])
	found.End = string(packed[found.Packed-trailer : found.Packed])
	found.Used = Usage{Size: s.used.Size - before.Size, Entries: s.used.Entries - before.Entries}
	return found, nil
}

// visit adds an entry to its section, and to the edits if they need it.
func (s *scanner) visit(to *section, h *tar.Header, data io.Reader, first bool) error {
	if rules, hasRules := h.PAXRecords[IgnoreRecord]; hasRules && first {
		if err := json.Unmarshal([]byte(rules), &s.manifest.Ignore); err != nil {
			return err
		}
	}
	s.content.Reset()
	switch {
	case h.Typeflag == tar.TypeDir:
		to.Dirs = append(to.Dirs, sectionDir{Name: h.Name, Mode: h.Mode, UID: h.Uid, GID: h.Gid})
		return s.addEdit(h, nil)
	case h.Typeflag == tar.TypeSymlink:
		data = strings.NewReader(h.Linkname)
	case s.isEdited != nil:
		data = io.TeeReader(data, &s.content)
	}
	sum, err := Sum(h.FileInfo().Mode(), data)
	to.Names, to.Sums = append(to.Names, pathOf(h)), append(to.Sums, sum)
	if isWanted := err == nil && s.isEdited != nil && (first || s.isEdited(pathOf(h), sum)); !isWanted {
		return err
	}
	return s.addEdit(h, s.content.Bytes())
}

func (s *scanner) addEdit(h *tar.Header, content []byte) error {
	if s.isEdited == nil {
		return nil
	}
	err := s.edits.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, Mode: h.Mode, Uid: h.Uid, Gid: h.Gid})
	if err == nil {
		_, err = s.edits.Write(content)
	}
	return err
}
