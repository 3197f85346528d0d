package volumes

// A rehearsal is a swarm that was restored from a backup for practice. It restores volumes under the IDs and names of
// the real ones, and people then experiment with them. The same spare machine is likely to be used in a real disaster,
// where such a directory would be mistaken for surviving data of the real volume.

func (s *Store) rehearses() bool { return s.cfg.Rehearsal != nil && s.cfg.Rehearsal() }

// EndRehearsal turns the volumes that a rehearsal has restored into ordinary local volumes, unless the node is still in
// the rehearsal. No data is deleted. Each gets another name and loses its identity in the swarm, so that it is never
// proposed as data for the real volume.
func (s *Store) EndRehearsal() error {
	if s.rehearses() {
		return nil
	}
	return s.change(func() error {
		var restored []metadata
		for _, v := range s.vols {
			if v.metadata.Practice {
				restored = append(restored, v.metadata)
			}
		}
		for _, meta := range restored {
			if err := s.vacate(meta); err != nil { // fails while a container has it mounted
				return err
			}
			renamed := meta
			renamed.Name = meta.Name + "-rehearsal"
			renamed.Swarm = nil
			renamed.Practice = false
			if err := s.recast(meta, s.asideOf(renamed)); err != nil {
				return err
			}
		}
		return nil
	})
}
