package filetree

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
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
	// mixedTracked stands for Ignore.Tracked in the result of [Mixed], whose files do not fit those bits.
	mixedTracked map[string]bool
}

// Mixed describes a volume whose updates have broken off. versions begins with the one that it had before them. Each
// file counts as sent by the latest version whose content it has, and else by the last.
func Mixed(versions []Manifest, v Volume) Manifest {
	last := versions[len(versions)-1]
	mixed := Manifest{Sums: last.arrived(), Ignore: last.Ignore, mixedTracked: map[string]bool{}}
	for _, m := range versions {
		maps.Copy(mixed.mixedTracked, m.tracked())
		sums := m.arrived()
		for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(sums)), maps.Keys(mixed.Sums)) {
			if sums[name] != mixed.Sums[name] && v.Look(name).Sum == sums[name] {
				mixed.Sums[name] = sums[name]
			}
		}
	}
	maps.DeleteFunc(mixed.Sums, func(_, sum string) bool { return sum == "" })
	return mixed
}

// arrived returns the sums of the files that were not left out.
func (m Manifest) arrived() map[string]string {
	sums := make(map[string]string, len(m.Sums))
	maps.Copy(sums, m.Sums)
	for _, name := range m.LeftOut {
		delete(sums, name)
	}
	return sums
}

// tracked returns the files that git tracked, or nil if that is not known.
func (m Manifest) tracked() map[string]bool {
	if len(m.mixedTracked) > 0 {
		return m.mixedTracked
	}
	if m.Ignore == nil || m.mixedTracked != nil || len(m.Ignore.Tracked) != len(m.Sums)/8+1 {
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
	m := Manifest{Sums: make(map[string]string, len(files))}
	for _, f := range files {
		m.Sums[f.Path] = f.Sum
	}
	return m
}

// Version returns the version of the folder.
func (m Manifest) Version() string {
	h := sha256.New()
	var line []byte
	for _, name := range slices.Sorted(maps.Keys(m.Sums)) {
		line = append(append(append(strconv.AppendQuote(line[:0], name), ' '), m.Sums[name]...), '\n')
		h.Write(line)
	}
	return fmt.Sprintf("%.16x", h.Sum(nil))
}

// Encode returns the manifest as gzipped JSON.
func (m Manifest) Encode() []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // the level is valid
	_ = json.NewEncoder(w).Encode(m)                // neither texts nor a buffer can fail
	_ = w.Close()
	return b.Bytes()
}

// DecodeManifest is the reverse of [Manifest.Encode]. It refuses the manifest of another version.
func DecodeManifest(data []byte, version string) (m Manifest, _ error) {
	plain, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		// The first version of the package reads the text twice, and a check for duplicates keeps all names again.
		err = jsonv2.UnmarshalRead(io.LimitReader(plain, maxManifest), &m, jsontext.AllowDuplicateNames(true))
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
