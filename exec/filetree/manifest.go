package filetree

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// IgnoreRecord is the PAX record of a tree's first entry that has its [Ignore], as JSON.
const IgnoreRecord = "SKEP.ignore"

// maxManifest limits the JSON of a manifest, which may come from a client.
const maxManifest = 32 << 20

// Manifest describes one version of a folder without its contents.
type Manifest struct {
	// Sums has [File.Sum] for each file, by its path.
	Sums map[string]string
	// Ignore is nil if the version was sent without its rules.
	Ignore *Ignore `json:",omitzero"`
	// LeftOut and Spared are from the [Change] that has brought the version. Only a node sets them.
	LeftOut, Spared []string `json:",omitzero"`
}

// arrived returns the sums of the files that were not left out.
func (m Manifest) arrived() map[string]string {
	sums := map[string]string{}
	maps.Copy(sums, m.Sums)
	for _, name := range m.LeftOut {
		delete(sums, name)
	}
	return sums
}

// tracked returns the files that git tracked, or nil if that is not known.
func (m Manifest) tracked() map[string]bool {
	if m.Ignore == nil || len(m.Ignore.Tracked) != len(m.Sums)/8+1 {
		return nil
	}
	tracked := map[string]bool{}
	for i, name := range slices.Sorted(maps.Keys(m.Sums)) {
		tracked[name] = m.Ignore.Tracked[i/8]&(1<<(i%8)) != 0
	}
	return tracked
}

// NewManifest returns the manifest of these files.
func NewManifest(files []File) Manifest {
	m := Manifest{Sums: map[string]string{}}
	for _, f := range files {
		m.Sums[f.Path] = f.Sum
	}
	return m
}

// Version returns the version of the folder.
func (m Manifest) Version() string {
	files := make([]File, 0, len(m.Sums))
	for name, sum := range m.Sums {
		files = append(files, File{Path: name, Sum: sum})
	}
	return Version(files)
}

// Encode returns the manifest as gzipped JSON.
func (m Manifest) Encode() []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_ = json.NewEncoder(w).Encode(m) // neither texts nor a buffer can fail
	_ = w.Close()
	return b.Bytes()
}

// DecodeManifest is the reverse of [Manifest.Encode]. It refuses the manifest of another version.
func DecodeManifest(data []byte, version string) (m Manifest, _ error) {
	plain, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(plain, maxManifest)).Decode(&m)
	}
	if err != nil {
		return m, fmt.Errorf("read the list of files: %w", err)
	}
	return m, m.check(version)
}

func (m Manifest) check(version string) error {
	for name := range m.Sums {
		if !fs.ValidPath(strings.ToValidUTF8(name, "?")) {
			return fmt.Errorf("%.100q is not a path within the directory", name)
		}
	}
	if m.Version() != version {
		return fmt.Errorf("the files do not match version %.40s", version)
	}
	return nil
}

// ManifestOf returns the manifest of a packed folder, which must have the given version. packed is nil for a folder
// without files.
func ManifestOf(packed []byte, version string) (Manifest, error) {
	m := NewManifest(nil)
	if packed == nil {
		return m, m.check(version)
	}
	err := eachEntry(packed, &Usage{}, func(h *tar.Header, content io.Reader, first bool) (err error) {
		if rules, sent := h.PAXRecords[IgnoreRecord]; sent && first {
			return json.Unmarshal([]byte(rules), &m.Ignore)
		}
		if h.Typeflag == tar.TypeSymlink {
			content = strings.NewReader(h.Linkname)
		}
		if h.Typeflag != tar.TypeDir {
			m.Sums[pathOf(h)], err = Sum(h.FileInfo().Mode(), content)
		}
		return err
	})
	return m, errors.Join(err, m.check(version))
}
