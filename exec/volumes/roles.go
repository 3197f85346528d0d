package volumes

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"

	"skep/store/descent"
)

// Close forbids mounts of a home, and gives it the lineage of its final state. It fails while a
// container has it mounted. Once no writer may start, readers do not count: at a shutdown, those that
// are no tasks are stopped only after the hand-over.
func (s *Store) Close(ref Ref) error {
	return s.change(func() error {
		if _, err := s.Find(ref, Closed); err == nil {
			return nil // the leader repeats its request
		}
		h, err := s.Find(ref, Home)
		if err == nil && vanished(h.Data) {
			err = lacksData(ref.Name) // the last sync would have nothing to send
		}
		written := slices.ContainsFunc(s.visits.to(ref.Name), func(v *Visit) bool { return v.Writes[ref.Name] })
		if err == nil && (written || !s.lapsed(ref.Name)) {
			err = s.visits.checkUnused(ref.Name)
		}
		if err != nil {
			return err
		}
		n := s.metadataOf(h)
		closed := n.as(ref, Closed, 0, s.branches.next(h))
		closed.Swarm.LeftEmpty = h.LeftEmpty // the move may fail, and open it again
		closed.Swarm.Sent = h.Sent
		return s.recast(n, closed)
	})
}

// Demote turns a closed home, whose files are flushed to disk, into a whole copy of the instant taken.
func (s *Store) Demote(ref Ref, taken int64) error {
	return s.change(func() error {
		if _, err := s.Find(ref, Copy); err == nil {
			return nil // the leader repeats its request
		}
		h, err := s.Find(ref, Closed)
		if err == nil {
			err = s.discard(s.Mirror(ref.ID))
		}
		if err != nil {
			return err
		}
		n := s.metadataOf(h)
		return s.recast(n, n.as(ref, Copy, taken, h.Lineage))
	})
}

// SetAside turns a directory into a local volume NAME.diverged-EPOCH. It succeeds if there is none.
func (s *Store) SetAside(ref Ref, role Role) error { return s.dispose(ref, role, s.setAside) }

// SetReplacedAside is [Store.SetAside] for data in whose place a user has chosen other data.
func (s *Store) SetReplacedAside(ref Ref, role Role) error {
	return s.dispose(ref, role, s.setReplacedAside)
}

func (s *Store) setReplacedAside(n metadata) error {
	n.Replaced = true
	return s.setAside(n)
}

// Drop deletes a directory. It succeeds if there is none.
func (s *Store) Drop(ref Ref, role Role) error { return s.dispose(ref, role, s.drop) }

// dispose applies how to the directory that has exactly this epoch and role. So a late request never
// removes a directory that has become the home meanwhile, or has received data of a later epoch.
func (s *Store) dispose(ref Ref, role Role, how func(metadata) error) error {
	return s.change(func() error {
		h, err := s.Find(ref, role)
		if errdefs.IsNotFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		return how(s.metadataOf(h))
	})
}

func (s *Store) setAside(n metadata) error {
	if err := s.vacate(n); err != nil {
		return err
	}
	return s.recast(n, s.asideOf(n))
}

// drop deletes a directory. One with files that somebody put beside the data is set aside.
func (s *Store) drop(n metadata) error {
	dir := s.placeOf(n)
	if hasForeign(dir) {
		return s.setAside(n)
	}
	if err := s.vacate(n); err != nil {
		return err
	}
	if err := s.discard(dir); err != nil {
		return err
	}
	s.strike(n)
	return nil
}

// vacate checks that no container has a directory mounted, and discards its mirror.
func (s *Store) vacate(n metadata) error {
	if n.Swarm != nil && n.Swarm.Role.hidden() {
		return nil
	}
	if err := s.visits.checkUnused(n.Name); err != nil || n.Swarm == nil {
		return err
	}
	return s.discard(s.Mirror(n.Swarm.ID))
}

// DropMirror deletes the mirror of a volume.
func (s *Store) DropMirror(id string) error {
	return s.change(func() error { return s.discard(s.Mirror(id)) })
}

// MayReceive refuses data of ref's epoch for a role, [Copy] or [Unpacked], if the disk contradicts it.
func (x *index) MayReceive(ref Ref, role Role) error {
	h, ok := x.Slot(ref.ID, role)
	// A sync would write over a home, or over a copy that is newer than the sender.
	isOtherData := ok && (h.Role != role || h.Epoch > ref.Epoch)
	if isOtherData && !vanished(h.Data) {
		return contradicts(h, ref, role)
	}
	return ref.check()
}

// Receive returns the directory for a role, [Copy] or [Unpacked], and makes it if need be. An earlier
// unpacked backup is deleted. A copy that is whole keeps its epoch until [Store.Received].
func (s *Store) Receive(ref Ref, role Role) (Held, error) {
	err := s.change(func() error {
		if err := s.MayReceive(ref, role); err != nil {
			return err
		}
		h, ok := s.Slot(ref.ID, role)
		// An unpacked backup can be fetched again, and of a directory that has vanished only metadata are left.
		worthless := ok && (role == Unpacked || vanished(h.Data))
		// A sync goes on from a whole copy, or from what an earlier sync of this epoch has left.
		reusable := h.Taken != 0 || h.Epoch == ref.Epoch
		if ok && !worthless && reusable {
			return nil
		}
		if worthless {
			if err := s.drop(s.metadataOf(h)); err != nil {
				return err
			}
		}
		// An unfinished copy of an earlier epoch keeps its files, and only gets the new epoch.
		n := fresh().as(ref, role, 0, "")
		return s.recast(n, n)
	})
	h, _ := s.Slot(ref.ID, role)
	return h, err
}

// Received records that the directory of [Store.Receive] is whole, and flushed to disk.
func (s *Store) Received(ref Ref, role Role, taken int64) error {
	return s.received(ref, role, taken, "")
}

// Copied is [Store.Received] for a copy, which has the lineage that its source gave it.
func (s *Store) Copied(ref Ref, taken int64, lineage descent.Lineage) error {
	return s.received(ref, Copy, taken, lineage)
}

func (s *Store) received(ref Ref, role Role, taken int64, lineage descent.Lineage) error {
	return s.change(func() error {
		h, ok := s.Slot(ref.ID, role)
		matches := ok && h.Role == role
		if !matches || h.Epoch > ref.Epoch {
			return contradicts(h, ref, role)
		}
		n := s.metadataOf(h)
		return s.recast(n, n.as(ref, role, taken, lineage))
	})
}

// Purge deletes what [Store.Prune] spares: all that is or was the swarm's. No container is left.
func (s *Store) Purge() error {
	return s.change(func() error {
		for name := range s.vols {
			if !s.kept(name) {
				continue
			}
			if err := s.remove(name); err != nil {
				return err
			}
		}
		clear(s.hidden)
		return os.RemoveAll(filepath.Join(s.dir, hiddenDir))
	})
}

// kept reports whether a volume is or was the swarm's. It is then removed only by its name, never by
// a prune or with a container. keepFile shows that even if the metadata were lost.
func (cat *catalog) kept(name string) bool {
	n := cat.vols[name].metadata
	everOfSwarm := n.Swarm != nil || n.DivergedFrom != ""
	return everOfSwarm || exists(filepath.Join(cat.dir, name, keepFile))
}
