package store

// The records of the pool are objects of their own kind. The first releases stored them as configs, and such a record
// moves to its kind with its next write. The functions of this file work on both forms.

import (
	"iter"

	"skep/store/object"
)

// PoolRecords returns the records of the pool, which must not be changed.
func (s *Snapshot) PoolRecords() iter.Seq[*object.PoolContainer] {
	return func(yield func(*object.PoolContainer) bool) {
		for p := range s.PoolContainers.All() {
			if !yield(p) {
				return
			}
		}
		for c := range s.Configs.All() {
			if p := c.PoolContainer(); p != nil && !yield(p) {
				return
			}
		}
	}
}

// PoolRecord returns the record with an ID, or nil.
func (s *Snapshot) PoolRecord(id string) *object.PoolContainer {
	if c, ok := s.Configs.Get(id); ok {
		return c.PoolContainer()
	}
	p, _ := s.PoolContainers.Get(id)
	return p
}

// PoolRecordMoves reports whether a record is stored as a config, and [PutPoolRecord] would move it
// to its own kind. A config that a service mounts stays one.
func (s *Snapshot) PoolRecordMoves(id string) bool {
	_, isConfig := s.Configs.Get(id)
	return isConfig && !s.refers(object.KindConfig, id)
}

// PutPoolRecord creates a record that has no version, and else replaces that version.
func PutPoolRecord(tx *Tx, p *object.PoolContainer) {
	s := tx.base
	_, isConfig := s.Configs.Get(p.ID)
	var stored object.Object = p
	if isConfig {
		stored = p.Config()
	}
	switch {
	case p.Version.Index == 0:
		tx.Create(stored)
	case s.PoolRecordMoves(p.ID):
		tx.Unused(stored)
		tx.Delete(stored)
		tx.Create(p)
	default:
		tx.Update(stored)
	}
}

// DeletePoolRecord removes the version of a record that p has.
func DeletePoolRecord(tx *Tx, p *object.PoolContainer) {
	var stored object.Object = p
	if _, own := tx.base.PoolContainers.Get(p.ID); !own {
		stored = p.Config()
	}
	tx.Delete(stored)
}
