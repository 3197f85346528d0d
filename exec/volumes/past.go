package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// pastPrefix begins the name of a [Past], which lies beside the hidden directories of its volume.
const pastPrefix = "past-"

// Past is a directory with the earlier states of a copy that has become the home. The store only names it.
type Past struct{ ID, Name, Dir string }

// PastDir returns where the earlier states go when a copy becomes the home in the epoch of ref.
func (d *disk) PastDir(ref Ref) string {
	return filepath.Join(d.dir, hiddenDir, ref.ID, fmt.Sprintf("%s%d-%s", pastPrefix, ref.Epoch, ref.Name))
}

// Pasts returns those of all volumes.
func (d *disk) Pasts() (all []Past) {
	d.eachHidden(pastPrefix, func(id, rest string, e os.DirEntry) {
		_, name, _ := strings.Cut(rest, "-")
		all = append(all, Past{ID: id, Name: name, Dir: filepath.Join(d.dir, hiddenDir, id, e.Name())})
	})
	return all
}

// eachHidden visits the entries in the volumes' hidden directories whose names are prefix followed by some rest.
func (d *disk) eachHidden(prefix string, visit func(id, rest string, e os.DirEntry)) {
	ids, _ := os.ReadDir(filepath.Join(d.dir, hiddenDir)) // most nodes have none
	for _, id := range ids {
		entries, _ := os.ReadDir(filepath.Join(d.dir, hiddenDir, id.Name())) // it may have just been removed
		for _, e := range entries {
			if rest, ok := strings.CutPrefix(e.Name(), prefix); ok {
				visit(id.Name(), rest, e)
			}
		}
	}
}

// DropPast deletes a past.
func (s *Store) DropPast(p Past) error {
	return s.change(func() error { return s.discard(p.Dir) })
}
