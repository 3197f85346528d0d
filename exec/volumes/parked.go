package volumes

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/store/errkind"
)

// A standby copy that is set aside becomes an ordinary local volume, and keeps its earlier states. Those are stored as
// differences from its files, so a write to the volume invalidates them. But most containers with a writable mount only
// read: their user has just not typed :ro.
//
// While such a mount (a [Visit]) exists, the states are therefore parked in another directory. Afterwards they are moved
// back if no file has changed, and deleted otherwise.

// parked is the directory with the earlier states of a volume, while containers may write to that volume.
type parked struct {
	// dir is named like trash, so a restart of the node deletes it. The stamp is only in memory, and the
	// next process could not tell whether the files have changed.
	dir string
	// before returns the [stampOf] the files from before any container got them. The first call computes it.
	before func() string
	// written is set once the files are found to differ from that stamp.
	written bool
}

// mayPark refuses a writable mount of a volume that has an earlier state from before a large loss of data. That state
// may be the only copy of the lost files. A write or a restart of the node would delete it, and only a user may decide
// to do so.
func (s *Store) mayPark(v *Visit) error {
	if s.cfg.Pinned == nil {
		return nil
	}
	for _, aside := range s.Asides() {
		for name, writes := range v.Writes {
			writesAside := writes && aside.Data == s.Path(name)
			if writesAside && s.cfg.Pinned(aside) {
				return errkind.Errorf(errdefs.ErrConflict,
					"cannot write to volume %s: its files are needed to restore the state from before a large loss of data; mount it read-only (%[1]s:PATH:ro), or promote or discard that state first (see 'skep status')", name)
			}
		}
	}
	return nil
}

// park parks the earlier states of a volume, if it was set aside and has some.
func (cat *catalog) park(v *entry) error {
	if v.metadata.DivergedFrom == "" {
		return nil
	}
	dir, err := cat.takeWork(cat.placeOf(v.metadata))
	if dir != "" {
		data := cat.Path(v.metadata.Name)
		v.parked = &parked{dir: dir, before: sync.OnceValue(func() string { return stampOf(data) })}
	}
	return err
}

// parkedBy returns the parked states of the volumes that an active visit may write to, by the names of the volumes.
func (s *Store) parkedBy(v *Visit) map[string]*parked {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]*parked{}
	for name, writes := range v.Writes {
		e := s.vols[name]
		mayWrite := s.visits[v] && writes
		hasParked := e != nil && e.parked != nil
		if mayWrite && hasParked {
			all[name] = e.parked
		}
	}
	return all
}

// noteWrites records whether a visit that is ending has changed a volume with parked states. It reads every inode, and
// so runs without the lock.
func (s *Store) noteWrites(v *Visit) {
	for name, p := range s.parkedBy(v) {
		if now := stampOf(s.Path(name)); now == "" || now != p.before() {
			s.mu.Lock()
			p.written = true
			s.mu.Unlock()
		}
	}
}

// unparkLocked brings the earlier states of a volume back or deletes them, once its last writer has left.
func (s *Store) unparkLocked(name string) {
	v := s.vols[name]
	if v == nil || v.parked == nil {
		return
	}
	for other := range s.visits {
		if other.Writes[name] {
			return
		}
	}
	p := v.parked
	work := filepath.Join(s.placeOf(v.metadata), workDir)
	if p.written {
		s.cfg.Logger.Warn("deleting the earlier states of a standby copy that was kept as a local volume, because a container may have changed it", "volume", name)
		s.Deletions.inBackground(func() { _ = os.RemoveAll(p.dir) })
	} else if err := s.move(p.dir, work); err != nil && exists(p.dir) {
		// They are still good, so they stay parked, and the end of the next visit tries again.
		s.cfg.Logger.Warn("could not restore the earlier states of a standby copy that was kept as a local volume", "volume", name, "err", err)
		return
	}
	v.parked = nil
}

// stampOf returns a hash of the names, inodes, sizes and ctimes in a tree, or "" if the tree cannot be read.
func stampOf(dir string) string {
	sum := sha256.New()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil {
			err = unix.Lstat(path, &st)
		}
		fmt.Fprintln(sum, path, st.Ino, st.Size, st.Ctim)
		return err
	})
	if err != nil {
		return ""
	}
	return string(sum.Sum(nil))
}
