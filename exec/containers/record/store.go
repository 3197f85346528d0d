package record

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
)

// Store reads and writes the sealed files of containers.
type Store struct {
	Dirs   Dirs
	Sealer Sealer
	Logger *slog.Logger

	// saving is held for reading while a container's file is written or removed, and for
	// writing while Reseal seals it with another key.
	saving sync.RWMutex
}

// Each container has two sealed files. The state changes often and can be found out
// again, so it is not synced to the disk.
const (
	recordFile = "config"
	stateFile  = "state"
)

// SaveRecord writes a record and syncs it to the disk.
func (st *Store) SaveRecord(r *Container) error { return st.save(r.ID, recordFile, r, true) }

// SaveState writes a container's status.
func (st *Store) SaveState(id string, s *Status) error { return st.save(id, stateFile, s, false) }

func sealDomain(id, file string) string { return "container/" + id + "/" + file }

func (st *Store) save(id, file string, v any, sync bool) error {
	plain, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("save container: %w", err)
	}
	st.saving.RLock()
	defer st.saving.RUnlock()
	if err := st.write(filepath.Join(st.Dirs.Dir(id), file), st.Sealer.Seal(sealDomain(id, file), plain), sync); err != nil {
		return fmt.Errorf("save container: %w", err)
	}
	return nil
}

// tmpSuffix ends the name of a file that is being written.
const tmpSuffix = ".tmp"

func (st *Store) write(path string, sealed []byte, sync bool) error {
	tmp, err := os.OpenFile(path+tmpSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = tmp.Write(sealed)
	if sync && err == nil {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err != nil {
		return err
	}
	return os.Rename(tmp.Name(), path)
}

func (st *Store) read(id, file string, v any) error {
	sealed, err := os.ReadFile(filepath.Join(st.Dirs.Dir(id), file))
	if err != nil {
		return fmt.Errorf("read container: %w", err)
	}
	plain, err := st.Sealer.Open(sealDomain(id, file), sealed)
	if err != nil {
		return fmt.Errorf("read container %s: %w", id, err)
	}
	if err := json.Unmarshal(plain, v); err != nil {
		return fmt.Errorf("read container %s: %w", id, err)
	}
	return nil
}

// Sealer encrypts what is written to disk.
type Sealer interface {
	Seal(domain string, plain []byte) []byte
	Open(domain string, sealed []byte) ([]byte, error)
	// Current reports whether sealed was made with the active key.
	Current(sealed []byte) bool
}

// Load reads the record of a container.
func (st *Store) Load(id string) (r Container, err error) {
	err = st.read(id, recordFile, &r)
	if err == nil && r.ID != id {
		err = fmt.Errorf("read container %s: its record has the ID %q", id, r.ID)
	}
	return r, err
}

// Remove deletes a container's status and then its record.
func (st *Store) Remove(id string) error {
	st.saving.RLock() // else Reseal could write it back
	defer st.saving.RUnlock()
	_ = os.Remove(filepath.Join(st.Dirs.Dir(id), stateFile)) // one that never started has none
	err := os.Remove(filepath.Join(st.Dirs.Dir(id), recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RemoveDir deletes a container's directory with everything in it.
func (st *Store) RemoveDir(id string) error {
	st.saving.RLock() // else Reseal could write a file back
	defer st.saving.RUnlock()
	return os.RemoveAll(st.Dirs.Dir(id))
}
