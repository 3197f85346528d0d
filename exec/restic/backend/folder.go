package backend

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"syscall"

	"skep/exec/fstab"
	"skep/store/backupspec"
)

// folder holds the target's directory open. If a share is unmounted during a backup, nothing is
// then written to the disk below it.
type folder struct{ root *os.Root }

func openFolder(dir, name string) (Backend, error) {
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the directory %s does not exist on this node: mount or create it", dir)
	}
	if err != nil {
		return nil, err
	}
	return files{folder{root}, name}, nil
}

// CheckMounted refuses a folder whose disk or share is not mounted. A backup would succeed there, and be lost together
// with the node.
func CheckMounted(ctx context.Context, target backupspec.Target) error {
	if target.Kind != backupspec.Folder {
		return nil
	}
	_, err := within(ctx, patience, func(context.Context) (none struct{}, err error) {
		if e, isMissing := fstab.Unmounted(fstab.Read(fstab.Path), target.Path); isMissing {
			err = fmt.Errorf("%s is not mounted on this node: mount it, or remove its line from %s", e.Point, fstab.Path)
		}
		return none, err
	})
	return err
}

func (f folder) create(name string, data []byte) error {
	file, err := f.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.Write(data); err == nil {
		err = file.Sync()
	}
	return withoutPath(errors.Join(err, file.Close()))
}

// withoutPath drops the long name of a temporary file from an error.
func withoutPath(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}

func (f folder) rename(from, to string) error {
	if err := f.root.Rename(from, to); err != nil {
		return err
	}
	return f.syncParent(to)
}

func (f folder) mkdir(name string) error {
	if err := f.root.Mkdir(name, 0o700); err != nil {
		return err
	}
	return f.syncParent(name)
}

// remove syncs, so that an index cannot come back after the packs that it names are gone.
func (f folder) remove(name string) error {
	if err := f.root.Remove(name); err != nil {
		return err
	}
	return f.syncParent(name)
}

func (f folder) syncParent(name string) error {
	dir, err := f.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err = dir.Sync(); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil // Some network file systems cannot sync a directory.
	}
	return err
}

func (f folder) open(name string) (readerAtCloser, error) { return f.root.Open(name) }

func (f folder) stat(name string) (fs.FileInfo, error) { return f.root.Stat(name) }

func (f folder) readDir(name string) ([]fs.FileInfo, error) {
	dir, err := f.root.Open(name)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.Readdir(0)
}

func (f folder) Close() error { return f.root.Close() }
