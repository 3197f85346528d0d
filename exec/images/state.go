package images

import (
	"path/filepath"

	"skep/exec/images/catalog"
)

func (s *Store) statePath() string { return filepath.Join(s.config.Dir, "refs.json") }

// Change writes a changed copy of the state and makes it current. Changes come one after the
// other.
func (s *Store) Change(change func(*catalog.Catalog) error) error {
	s.write.Lock()
	defer s.write.Unlock()
	return s.changeLocked(change)
}

func (s *Store) changeLocked(change func(*catalog.Catalog) error) error {
	st := s.state.Load().Clone()
	if err := change(st); err != nil {
		return err
	}
	if err := st.Write(s.statePath()); err != nil {
		return err
	}
	s.state.Swap(st.Freeze()).MarkReplaced()
	return nil
}

// Catalog returns the current names and images. The caller must not modify them.
func (s *Store) Catalog() *catalog.Catalog { return s.state.Load() }
