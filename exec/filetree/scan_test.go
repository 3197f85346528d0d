package filetree

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// sectioned returns a tree and its version. A section lists directories, which end in a slash, and NAME=CONTENT.
func sectioned(t *testing.T, sections ...string) (packed []byte, version string) {
	t.Helper()
	var all bytes.Buffer
	var files []File
	for i, section := range sections {
		zipped := gzip.NewWriter(&all)
		w := tar.NewWriter(zipped)
		for entry := range strings.FieldsSeq(section) {
			name, content, isFile := strings.Cut(entry, "=")
			h := &tar.Header{Typeflag: tar.TypeDir, Name: path.Join(Top, name), Mode: 0o750, Uid: 7, Gid: 8, Size: int64(len(content))}
			if isFile {
				h.Typeflag = tar.TypeReg
				sum, _ := Sum(0o750, strings.NewReader(content))
				files = append(files, File{Path: name, Sum: sum})
			}
			err := w.WriteHeader(h)
			if _, failed := io.WriteString(w, content); err != nil || failed != nil {
				t.Fatal(err, failed)
			}
		}
		end := w.Flush
		if i == len(sections)-1 {
			end = w.Close
		}
		if err := errors.Join(end(), zipped.Close()); err != nil {
			t.Fatal(err)
		}
	}
	return all.Bytes(), Version(files)
}

func mustScan(t *testing.T, index Index, isEdited func(name, sum string) bool, sections ...string) Scan {
	t.Helper()
	packed, version := sectioned(t, sections...)
	scan, err := ScanTree(packed, version, index, isEdited)
	if err != nil {
		t.Fatal(err)
	}
	return scan
}

var before = []string{"/ a=1", "b/ b/c=1 b/empty/", "d=1 e=1", "f=1"}

// editedIndex returns the index of before, after an edit.
func editedIndex(t *testing.T, edit func(Index)) Index {
	t.Helper()
	index := mustScan(t, nil, nil, before...).Index
	edit(index)
	return index
}

func TestScanTree_FindsTheSameWithAnyIndex(t *testing.T) {
	base := mustScan(t, nil, nil, before...)
	indexes := map[string]Index{
		"the base's": base.Index, "cut": base.Index[:len(base.Index)/2],
		"of another tree": mustScan(t, nil, nil, "/", "d=2 e=1", "g=1").Index,
		"wrong sums":      editedIndex(t, func(s Index) { s[1].Sums[0] = "0-0" }),
		"few sums":        editedIndex(t, func(s Index) { s[1].Sums = nil }),
		"wrong lengths":   editedIndex(t, func(s Index) { s[1].Packed, s[2].Packed = -1, 1<<40 }),
	}
	isEdited := func(name, sum string) bool { return sum != base.Manifest.Sums[name] }
	for _, next := range [][]string{before, {before[0], before[1], "d=2 e=1", before[3]}, {"/ a=2", before[2], ""}, {"/"}} {
		for _, isEdited := range []func(name, sum string) bool{nil, isEdited} {
			want := mustScan(t, nil, isEdited, next...)
			for name, index := range indexes {
				if got := mustScan(t, index, isEdited, next...); !reflect.DeepEqual(got, want) {
					t.Errorf("%q with the index %q: got %v, want %v", next, name, got.Manifest, want.Manifest)
				}
			}
		}
	}
}

func TestScanTree_DoesNotReadAKnownSection(t *testing.T) {
	index := editedIndex(t, func(s Index) { s[1].Dirs[1].Name = "files/from the index" })
	scan := mustScan(t, index, func(name, _ string) bool { return name == "e" }, before...)
	var got []string
	err := eachEntry(scan.Edits, &Usage{}, func(h *tar.Header, _ io.Reader, _ bool) error {
		got = append(got, h.Name)
		return nil
	})
	if want := []string{"files", "files/b", "files/from the index", "files/e"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestScanTree_CountsKnownSectionsTowardsTheLimit(t *testing.T) {
	many := strings.Repeat("d/ ", MaxEntries/10)
	index := mustScan(t, nil, nil, "/", many, "").Index
	packed, version := sectioned(t, slices.Concat([]string{"/"}, slices.Repeat([]string{many}, 10), []string{""})...)
	if _, err := ScanTree(packed, version, index, nil); err == nil || !strings.Contains(err.Error(), "limited to") {
		t.Errorf("got %v", err)
	}
}
