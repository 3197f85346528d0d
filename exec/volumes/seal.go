package volumes

import "skep/store/descent"

// Seal says that a home has nothing but the data of a snapshot, for as long as its files keep their stamps.
type Seal struct {
	// Taken and Lineage are those of the snapshot.
	Taken   int64
	Lineage descent.Lineage
	// Stamps is a digest of the files' stamps, from before the snapshot. It is empty if there is no seal.
	Stamps string
}

// Seal stores the seal of a home that has no writer, and to which none may come. Of several snapshots with the same
// data the first counts, since a later one may reach no copy.
func (s *Store) Seal(ref Ref, seal Seal) error {
	return s.change(func() error {
		h, err := s.Find(ref, Home)
		if err != nil || h.Seal.Stamps == seal.Stamps {
			return err
		}
		return s.noteSeal(s.metadataOf(h), seal)
	})
}

// unseal removes a seal before a writer comes. A power cut could keep its writes, and lose their stamps.
func (cat *catalog) unseal(n metadata) error {
	if n.Swarm == nil || n.Swarm.Seal == (Seal{}) {
		return nil
	}
	defer cat.reindex()
	return cat.noteSeal(n, Seal{})
}

func (cat *catalog) noteSeal(old metadata, seal Seal) error {
	updated := old
	updated.Swarm = new(*old.Swarm)
	updated.Swarm.Seal = seal
	return cat.recast(old, updated)
}

// DemoteSealed turns a home into a whole copy of its seal's snapshot. The caller has compared the stamps.
func (s *Store) DemoteSealed(ref Ref, seal Seal) error {
	return s.dispose(ref, Home, func(n metadata) error {
		if n.Swarm.Seal != seal {
			return refuse("volume %s was mounted for writing after its last sync, so it may have changes that were not copied", ref.Name)
		}
		if err := s.vacate(n); err != nil {
			return err
		}
		return s.recast(n, n.as(ref, Copy, seal.Taken, seal.Lineage))
	})
}
