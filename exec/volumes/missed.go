package volumes

import (
	"os"
	"path/filepath"
	"time"

	"skep/store/durable"
)

// missPrefix and a volume's name make up the name of the empty file that stands for a [Miss].
const missPrefix = "missed-"

// Miss records that a comparison has found a write which earlier snapshots of a volume lacked. It outlasts the mirror and
// the home, as the backups of those snapshots do.
type Miss struct {
	ID, Name string
	Found    time.Time
}

func (d *disk) missFile(id, name string) string {
	return filepath.Join(d.dir, hiddenDir, id, missPrefix+name)
}

// NoteMiss records a miss of a volume that has a mirror.
func (d *disk) NoteMiss(ref Ref) error {
	return durable.ReplaceFile(d.missFile(ref.ID, ref.Name), nil, 0o600)
}

// Misses returns those of all volumes.
func (d *disk) Misses() (all []Miss) {
	d.eachHidden(missPrefix, func(id, name string, e os.DirEntry) {
		if info, err := e.Info(); err == nil {
			all = append(all, Miss{ID: id, Name: name, Found: info.ModTime()})
		}
	})
	return all
}

// ForgetMiss deletes the record.
func (s *Store) ForgetMiss(m Miss) error {
	return s.change(func() error { return s.discard(s.missFile(m.ID, m.Name)) })
}
