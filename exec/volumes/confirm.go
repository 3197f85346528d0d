package volumes

import (
	"slices"

	"skep/exec/fstree"
	"skep/store/descent"
)

// A volume's home is the directory that its tasks write to. A node cannot detect that its disk was restored from an
// older image, on which the home has the right ID and epoch but old files. Only the leader can tell, by comparing the
// home with the volume's copies. So no task starts on a home until the leader has confirmed it to this process. Running
// tasks are not affected.
//
// A home that is found empty may have lost its files, or a task may have deleted them. To tell the two apart, the node
// records in [Held.LeftEmpty] when it sees a home become empty in normal use.

// clearance records which homes the leader has confirmed. It is only in memory, and is guarded by Store.mu.
type clearance struct {
	// confirmed has the IDs of the volumes whose homes the leader has confirmed.
	confirmed map[string]bool
	// changed is closed at the next change. It is nil while nobody waits.
	changed chan struct{}
}

// allows reports whether tasks may start on a home, and whether it may be copied. A home that has lost all its files
// while no task had it mounted needs a new confirmation. The caller holds mu.
func (s *Store) allows(h Held) bool {
	// An empty home is no loss if it was recorded as empty, or if a running container may have emptied it.
	return s.clearance.confirmed[h.ID] && (h.LeftEmpty || !h.Empty() || s.visits.written(h))
}

// written reports whether a running container may write to a home, and so may have deleted its files on purpose. A
// container cannot have removed the directory itself.
func (all visits) written(h Held) bool {
	writes := func(v *Visit) bool { return v.Runs && v.Writes[h.Name] }
	return slices.ContainsFunc(all.to(h.Name), writes) && !vanished(h.Data)
}

// bare reports whether the home of a volume has no data. That may take long, so the caller does not hold mu.
func (x *index) bare(ref Ref) bool {
	h, err := x.Find(ref, Home)
	return err == nil && fstree.Bare(h.Data)
}

// stillBare brings the result of [index.bare] up to date once the caller holds mu. A task may have emptied the home
// and left in between, and the older result would make that look like a loss.
func stillBare(h Held, wasBare bool) bool { return wasBare || h.Empty() }

// noteEmpty records whether a home is left empty, if that has changed.
func (cat *catalog) noteEmpty(h Held, leftEmpty bool) error {
	if h.LeftEmpty == leftEmpty {
		return nil
	}
	old := cat.metadataOf(h)
	updated := old
	updated.Swarm = new(*old.Swarm)
	updated.Swarm.LeftEmpty = leftEmpty
	return cat.recast(old, updated)
}

// Observe brings [Held.LeftEmpty] of a confirmed home up to date, before its files go elsewhere.
func (s *Store) Observe(ref Ref) error { return observe(s, ref, s.bare(ref)) }

func observe(s *Store, ref Ref, bare bool) error {
	return s.change(func() error {
		h, err := s.Find(ref, Home)
		if err != nil || !s.allows(h) {
			return err
		}
		return s.noteEmpty(h, stillBare(h, bare))
	})
}

func (c *clearance) grant(id string) {
	if c.confirmed == nil {
		c.confirmed = map[string]bool{}
	}
	c.confirmed[id] = true
	c.wake()
}

func (c *clearance) revoke(id string) { delete(c.confirmed, id) }

func (c *clearance) wake() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// pending returns the reason to wait for a task whose volume is not confirmed yet.
func (c *clearance) pending(name string) *obstacle {
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return &obstacle{
		changed: c.changed,
		tooLong: temporary("waiting for volume %s: the leader has not yet confirmed that no other node has newer data", name),
	}
}

// unconfirmedLocked returns the obstacle for a task whose home is not confirmed, or nil.
func (s *Store) unconfirmedLocked(g Grant) *obstacle {
	forTask := g.Epoch != 0 // other containers mount the home in any epoch
	if h, ok := s.Slot(g.ID, Home); ok && forTask && !s.allows(h) {
		return s.clearance.pending(g.Name)
	}
	return nil
}

// Confirmed reports whether tasks may start on a home.
func (s *Store) Confirmed(h Held) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.allows(h)
}

// Seen describes a home as it was when the leader compared it with its copies.
type Seen struct {
	Lineage descent.Lineage
	Empty   bool
	// Anew asks an empty home to begin a new lineage (package descent), unrelated to its old one.
	Anew bool
}

// Confirm lets tasks start on a home, unless it has changed since the leader saw it.
func (s *Store) Confirm(ref Ref, seen Seen) error {
	return s.change(func() error {
		h, err := s.Find(ref, Home)
		if err != nil {
			return err
		}
		if h.Lineage != seen.Lineage {
			return refuse("volume %s has changed on this node since the leader saw it, so the leader's request is out of date", ref.Name)
		}
		// The home's files may have been lost, and not deleted by a task. If it kept its lineage, its new data would
		// count as newer than a copy with the lost files that turns up later, and would overwrite it.
		if seen.Anew && h.Empty() {
			old := s.metadataOf(h)
			updated := old.as(ref, Home, 0, s.branches.begin(ref.ID, "", false))
			updated.Swarm.Sent = h.Sent
			updated.Swarm.LeftEmpty = true
			err = s.recast(old, updated)
		} else if seen.Empty {
			err = s.noteEmpty(h, true)
		}
		if err == nil {
			s.clearance.grant(ref.ID)
		}
		return err
	})
}
