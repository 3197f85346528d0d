package identity

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// temporary ends the name of a file that is being written.
const temporary = ".tmp"

// folder is the data directory.
type folder struct {
	dir  *os.File
	root *os.Root
}

func openFolder(path string) (f folder, err error) {
	if f.dir, err = os.Open(path); err != nil {
		return f, err
	}
	if f.root, err = os.OpenRoot(path); err != nil {
		return f, errors.Join(err, f.dir.Close())
	}
	return f, nil
}

func (f folder) close() error { return errors.Join(f.root.Close(), f.dir.Close()) }

// path returns the full path of a file, for messages.
func (f folder) path(name string) string { return filepath.Join(f.dir.Name(), name) }

func (f folder) read(name string) ([]byte, error) {
	file, err := f.root.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	b, err := io.ReadAll(io.LimitReader(file, maxKeystore+1))
	if err == nil && len(b) > maxKeystore {
		err = fmt.Errorf("%s is larger than %d bytes", name, maxKeystore)
	}
	return b, err
}

// replace replaces a file by b, atomically and durably. The new file is on the
// disk and was read back before it gets the name, and the name is on the disk
// when replace returns.
func (f folder) replace(name string, b []byte) error {
	if err := f.write(name+temporary, b); err != nil {
		return err
	}
	back, err := f.read(name + temporary)
	if err != nil {
		return err
	}
	if !bytes.Equal(back, b) {
		return fmt.Errorf("%s does not read back as it was written", name+temporary)
	}
	if err := f.root.Rename(name+temporary, name); err != nil {
		return err
	}
	return f.dir.Sync()
}

func (f folder) write(name string, b []byte) error {
	file, err := f.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(b)
	return errors.Join(err, file.Sync(), file.Close())
}

// setAside renames a damaged file to a free name, by which skep status finds it.
func (f folder) setAside(name string) error {
	to := name + ".damaged"
	for n := 2; ; n++ {
		if _, err := f.root.Lstat(to); err != nil {
			break
		}
		to = fmt.Sprintf("%s.damaged-%d", name, n)
	}
	if err := f.root.Rename(name, to); err != nil {
		return fmt.Errorf("rename the damaged file %s: %w", f.path(name), err)
	}
	return f.dir.Sync()
}

// remove removes a file durably.
func (f folder) remove(name string) error {
	if err := f.root.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return f.dir.Sync()
}
