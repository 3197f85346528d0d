package folders

import (
	"archive/tar"
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/docker/go-units"
)

// totals is how much an archive has.
type totals struct {
	bytes          int64
	files, entries int
	largest        []sizedFile
}

type sizedFile struct {
	path string
	size int64
}

// measure fails for a file that cannot be read, so that this is known before anything is deployed.
func (a archive) measure() (t totals, _ error) {
	err := a.walk(func(h *tar.Header, file string) error {
		if t.entries++; file == "" {
			return nil
		}
		t.add(totals{bytes: h.Size, files: 1, largest: []sizedFile{{file, h.Size}}})
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		return f.Close()
	})
	return t, err
}

func (t *totals) add(o totals) {
	const named = 5
	t.bytes, t.files, t.entries = t.bytes+o.bytes, t.files+o.files, t.entries+o.entries
	t.largest = append(t.largest, o.largest...)
	slices.SortStableFunc(t.largest, func(a, b sizedFile) int { return cmp.Compare(b.size, a.size) })
	t.largest = t.largest[:min(len(t.largest), named)]
}

func (t *totals) describe() string {
	if t.files == 1 {
		return "1 file, " + units.HumanSize(float64(t.bytes))
	}
	return fmt.Sprint(t.files, " files, ", units.HumanSize(float64(t.bytes)))
}

func (t *totals) listLargest() string {
	var list []string
	for _, f := range t.largest {
		list = append(list, fmt.Sprintf("%s (%s)", f.path, units.HumanSize(float64(f.size))))
	}
	return strings.Join(list, ", ")
}
