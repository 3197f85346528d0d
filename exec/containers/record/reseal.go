package record

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Reseal seals every container's files with the active key.
func (st *Store) Reseal() error {
	// Files that are being written with the former key are in the list then.
	st.saving.Lock()
	entries, err := os.ReadDir(st.Dirs.Data)
	st.saving.Unlock()
	if err != nil {
		return fmt.Errorf("re-encrypt container records: %w", err)
	}
	for _, d := range entries {
		if err := st.resealOne(d.Name()); err != nil {
			return fmt.Errorf("re-encrypt the record of container %s: %w", d.Name(), err)
		}
	}
	return nil
}

func (st *Store) resealOne(id string) error {
	st.saving.Lock()
	defer st.saving.Unlock()
	for _, file := range []string{recordFile, stateFile} {
		if err := st.resealFile(id, file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// resealFile seals one file. It also removes the temporary file that a crash left.
func (st *Store) resealFile(id, file string) error {
	path := filepath.Join(st.Dirs.Dir(id), file)
	if err := os.Remove(path + tmpSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	sealed, err := os.ReadFile(path)
	if err != nil || st.Sealer.Current(sealed) {
		return err
	}
	plain, err := st.Sealer.Open(sealDomain(id, file), sealed)
	if err != nil {
		return err
	}
	return st.write(path, st.Sealer.Seal(sealDomain(id, file), plain), true)
}

// Discard removes the records of all containers in dir, because the key that opens them is
// lost. The next engine that opens the directory ends these containers and removes their files.
func Discard(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, d := range entries {
		for _, file := range []string{recordFile, stateFile} {
			if removeErr := os.Remove(filepath.Join(dir, d.Name(), file)); !errors.Is(removeErr, fs.ErrNotExist) {
				err = errors.Join(err, removeErr)
			}
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("discard containers: %w", err)
	}
	return nil
}
