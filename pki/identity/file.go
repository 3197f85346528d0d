package identity

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// tempSuffix is appended to the name of a file while it is being written.
const tempSuffix = ".tmp"

// directory reads and durably writes files in the node's data directory.
type directory struct {
	dir  *os.File // for fsync and flock
	root *os.Root // confines file access to the directory

	intercept func(name string) error // see [Keystore.InterceptWrites]
}

func openDirectory(path string) (f directory, err error) {
	if f.dir, err = os.Open(path); err != nil {
		return f, err
	}
	if f.root, err = os.OpenRoot(path); err != nil {
		return f, errors.Join(err, f.dir.Close())
	}
	return f, nil
}

func (f directory) close() error { return errors.Join(f.root.Close(), f.dir.Close()) }

// path returns the full path of a file, for messages.
func (f directory) path(name string) string { return filepath.Join(f.dir.Name(), name) }

func (f directory) read(name string) ([]byte, error) {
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

// replace replaces a file's content with b, atomically and durably. Losing these files loses all of the node's data,
// so the new file is synced and also read back before it is renamed over the old one.
func (f directory) replace(name string, b []byte) error {
	if err := f.write(name+tempSuffix, b); err != nil {
		return err
	}
	back, err := f.read(name + tempSuffix)
	if err != nil {
		return err
	}
	if !bytes.Equal(back, b) {
		return fmt.Errorf("%s does not read back as it was written", name+tempSuffix)
	}
	if err := f.root.Rename(name+tempSuffix, name); err != nil {
		return err
	}
	return f.dir.Sync()
}

func (f directory) write(name string, b []byte) error {
	if err := f.beforeWrite(name); err != nil {
		return err
	}
	file, err := f.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(b)
	return errors.Join(err, file.Sync(), file.Close())
}

// renameDamaged renames a damaged file to NAME.damaged, or NAME.damaged-N if that exists. "skep status" reports files
// with such names.
func (f directory) renameDamaged(name string) error {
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
func (f directory) remove(name string) error {
	if err := f.beforeWrite(""); err != nil {
		return err
	}
	if err := f.root.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return f.dir.Sync()
}
