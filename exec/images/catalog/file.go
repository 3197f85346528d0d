package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/exec/imagetag"
	"skep/store/durable"
)

// Read reads the catalog at path. It returns nil if there is no file.
func Read(path string) (*Catalog, error) {
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return nil, nil //nolint:nilnil // as documented
	}
	if err != nil {
		return nil, fmt.Errorf("read image names: %w", err)
	}
	st := &Catalog{}
	if err := json.Unmarshal(b, st); err != nil {
		return nil, fmt.Errorf("read image names %s: %w", path, err)
	}
	return st.Clone(), nil
}

// Write replaces the file at path with the catalog. It first drops the claims of removed tags.
func (st *Catalog) Write(path string) error {
	maps.DeleteFunc(st.Claims, func(key string, _ imagetag.Claim) bool { return st.Names[key] == "" })
	b, err := json.Marshal(st)
	if err != nil {
		return err
	}
	if err := writeState(path, b); err != nil {
		return fmt.Errorf("write image names: %w", err)
	}
	return nil
}

// spareSuffix ends the name of a file that only reserves room. Removing an image is the
// remedy for a full disk, so it must be possible to write the names without a free block.
const spareSuffix = ".spare"

// writeState replaces the file of the names. On a full disk it uses the spare file.
func writeState(path string, text []byte) error {
	err := durable.ReplaceFile(path, text, 0o600)
	if err == nil {
		ReserveFor(path)
		return nil
	}
	if (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) && swapIn(path, text) == nil {
		return nil
	}
	return err
}

// ReserveFor makes the spare file as large as the file at path, if the disk has the room.
func ReserveFor(path string) {
	info, err := os.Stat(path)
	if err != nil {
		return
	}
	f, err := os.OpenFile(path+spareSuffix, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	_ = unix.Fallocate(int(f.Fd()), 0, 0, info.Size()) // the next change tries again
}

// swapIn overwrites the spare file and exchanges it with the file at path, which becomes the
// next spare. No block is freed, so a program that fills the disk cannot take the reserve.
func swapIn(path string, text []byte) error {
	f, err := os.OpenFile(path+spareSuffix, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		padding := bytes.Repeat([]byte(" "), max(0, int(info.Size())-len(text))) // JSON may end with spaces
		_, err = f.WriteAt(append(text, padding...), 0)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, path+spareSuffix, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
