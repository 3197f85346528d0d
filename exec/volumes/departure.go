package volumes

// A machine that leaves its swarm and creates a new one still has its homes, but no record knows them. The new leader
// would set them aside, and containers that mount their names would get empty volumes. They become local volumes instead.
//
// That is safe only for a directory that was the volume's data when the node left. A copy, a closed home, and a home
// that the leader had not confirmed may all be out of date, so they are set aside as usual. The change does not happen
// at the departure, because the node may join its swarm again.

// NoteDeparture records which homes are confirmed. The node calls it when it leaves its swarm.
func (s *Store) NoteDeparture() error {
	return s.change(func() error {
		for _, h := range s.Held() {
			old := s.metadataOf(h)
			isCurrent := h.Role == Home && s.allows(h) && !old.Practice
			if isCurrent == old.Swarm.Departed {
				continue
			}
			updated := old
			updated.Swarm = new(*old.Swarm)
			updated.Swarm.Departed = isCurrent
			if err := s.recast(old, updated); err != nil {
				return err
			}
		}
		return nil
	})
}

// ReleaseHomes turns the homes that [Store.NoteDeparture] has recorded into local volumes of the same names. The node
// calls it when it has created a new swarm. It skips those for whose names isAnonymous is true.
func (s *Store) ReleaseHomes(isAnonymous func(name string) bool) error {
	return s.change(func() error {
		for _, h := range s.Held() {
			old := s.metadataOf(h)
			// No spec names an anonymous volume, so its task would ignore a local one. It waits for data that is set aside.
			if !old.Swarm.Departed || isAnonymous(h.Name) || vanished(h.Data) {
				continue
			}
			local := old
			local.Was = old.Swarm // keeps the lineage, in case the volume is adopted
			local.Swarm = nil
			if err := s.discard(s.Mirror(h.ID)); err != nil {
				return err
			}
			if err := s.recast(old, local); err != nil {
				return err
			}
		}
		return nil
	})
}
