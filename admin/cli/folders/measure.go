package folders

import (
	"archive/tar"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/dustin/go-humanize/english"

	"skep/admin/cli/localfiles"
)

// totals summarises an archive, for the checks of its size and for messages. files counts the regular files, and
// entries everything, including directories and links. largest has the largest few files, in descending order.
type totals struct {
	bytes          int64
	files, entries int
	largest        []sizedFile
	// openDatabase is a file of a running database, or "".
	openDatabase string
}

type sizedFile struct {
	path             string
	size             int64
	isOfOpenDatabase bool
}

// measure returns the totals of the archive. It also opens each file, so that an unreadable one is reported before
// anything is deployed.
func (a archive) measure() (t totals, _ error) {
	var files []sizedFile
	err := a.walk(func(h *tar.Header, file string) error {
		if t.entries++; file != "" {
			files = append(files, sizedFile{path: file, size: h.Size})
			t.add(totals{bytes: h.Size, files: 1, largest: files[len(files)-1:]})
		}
		return nil
	})
	if err != nil {
		return t, err
	}
	err = localfiles.Each(files, func(file *sizedFile) error {
		f, err := localfiles.Open(file.path)
		if err != nil {
			return err
		}
		file.isOfOpenDatabase = isOfOpenDatabase(f, file.size)
		a.snapshot.keep(f, file.size)
		return f.Close()
	})
	for _, file := range files {
		if file.isOfOpenDatabase {
			t.openDatabase = file.path
		}
	}
	return t, err
}

func (t *totals) add(o totals) {
	const maxLargest = 5
	t.bytes += o.bytes
	t.files += o.files
	t.entries += o.entries
	t.largest = append(t.largest, o.largest...)
	slices.SortStableFunc(t.largest, func(a, b sizedFile) int { return cmp.Compare(b.size, a.size) })
	t.largest = t.largest[:min(len(t.largest), maxLargest)]
}

func (t *totals) describe() string {
	return english.Plural(t.files, "file", "") + ", " + units.HumanSize(float64(t.bytes))
}

func (t *totals) listLargest() string {
	var list []string
	for _, f := range t.largest {
		list = append(list, fmt.Sprintf("%s (%s)", f.path, units.HumanSize(float64(f.size))))
	}
	return strings.Join(list, ", ")
}
