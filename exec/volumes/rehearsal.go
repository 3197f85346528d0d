package volumes

// A rehearsal restores backups under the IDs and names of the real volumes, and people then try
// things out on them. The spare machine is also the first one at hand in a real disaster, where
// such a directory would pass for a home that has survived.

func (s *Store) rehearses() bool { return s.cfg.Rehearsal != nil && s.cfg.Rehearsal() }

// EndRehearsal sets aside what a rehearsal has restored, unless the node is still in one. The data
// gets another name and no lineage, so that it is never proposed for the real volume.
func (s *Store) EndRehearsal() error {
	if s.rehearses() {
		return nil
	}
	return s.change(func() error {
		var left []metadata
		for _, v := range s.vols {
			if v.metadata.Practice {
				left = append(left, v.metadata)
			}
		}
		for _, n := range left {
			if err := s.vacate(n); err != nil {
				return err
			}
			renamed := n
			renamed.Name = n.Name + "-rehearsal"
			renamed.Swarm = nil
			renamed.Practice = false
			if err := s.recast(n, s.asideOf(renamed)); err != nil {
				return err
			}
		}
		return nil
	})
}
