package volumes

import "skep/store/descent"

// A node cannot know that its disk has returned from the past: the image has the right ID and epoch.
// Only the leader can tell, by comparing the home with the volume's copies. So no task starts on a
// home until the leader has confirmed it to this process. Running tasks are not affected.

// clearance has the homes that tasks may start on. It is guarded by Store.mu.
type clearance struct {
	// mayBeEmpty has the confirmed homes by their volume's ID. The value is true if the leader knew
	// that the home was empty, and no copy has been given files since.
	mayBeEmpty map[string]bool
	// trusting is set while the leader is of a version that confirms nothing.
	trusting bool
	// changed is closed at the next change. It is nil while nobody waits.
	changed chan struct{}
}

// allows reports whether tasks may start on a home. One that has lost all its files since its confirmation
// needs a new one.
func (c *clearance) allows(h Held) bool {
	if c.trusting {
		return true
	}
	mayBeEmpty, confirmed := c.mayBeEmpty[h.ID]
	return confirmed && (mayBeEmpty || !h.Empty())
}

func (c *clearance) grant(id string, mayBeEmpty bool) {
	if c.mayBeEmpty == nil {
		c.mayBeEmpty = map[string]bool{}
	}
	c.mayBeEmpty[id] = mayBeEmpty
	c.wake()
}

func (c *clearance) revoke(id string) { delete(c.mayBeEmpty, id) }

// copied notes that a copy is given a home's files. From now on an empty home has less than that copy.
func (c *clearance) copied(h Held) {
	if c.mayBeEmpty[h.ID] && !h.Empty() {
		c.mayBeEmpty[h.ID] = false
	}
}

func (c *clearance) wake() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// pending returns the obstacle of a task that waits for the confirmation of a volume.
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
	forTask := g.Epoch != 0
	if h, ok := s.Slot(g.ID, Home); ok && forTask && !s.clearance.allows(h) {
		return s.clearance.pending(g.Name)
	}
	return nil
}

// Confirmed reports whether tasks may start on a home.
func (s *Store) Confirmed(h Held) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clearance.allows(h)
}

// Seen is a home as the leader has compared it with its copies.
type Seen struct {
	Lineage descent.Lineage
	Empty   bool
	// Anew has an empty home begin a lineage of its own.
	Anew bool
}

// Confirm lets tasks start on a home that is still as the leader has seen it.
func (s *Store) Confirm(ref Ref, seen Seen) error {
	return s.change(func() error {
		h, err := s.Find(ref, Home)
		if err != nil {
			return err
		}
		if h.Lineage != seen.Lineage {
			return refuse("volume %s has changed on this node since the leader saw it", ref.Name)
		}
		// Its files may have been lost, and not deleted by a task. What tasks write from now on must not
		// pass for a descendant of a copy that turns up later.
		if seen.Anew && h.Empty() {
			old := s.metadataOf(h)
			n := old.as(ref, Home, 0, s.beginBranch(ref.ID, "", false))
			n.Swarm.Sent = h.Sent
			if err = s.recast(old, n); err != nil {
				return err
			}
		}
		s.clearance.grant(ref.ID, seen.Empty)
		return nil
	})
}

// Trust says whether the leader is of a version that confirms nothing. Tasks then start without.
func (s *Store) Trust(trusting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clearance.trusting != trusting {
		s.clearance.trusting = trusting
		s.clearance.wake()
	}
}

func (s *Store) trusting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clearance.trusting
}
