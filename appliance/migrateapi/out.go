package migrateapi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/admin/machine"
	"skep/exec/treesync"
	"skep/store/durable"
)

func (j *job) kept() string { return machine.KeptVolume(j.Volume, j.Round) }

// exchange is Docker's volume and the one that first takes the node's data, and then keeps Docker's.
type exchange struct{ own, kept string }

func (j *job) exchange(ctx context.Context) (e exchange, err error) {
	if e.own, err = j.docker.dir(ctx, j.Volume); err != nil {
		return e, err
	}
	e.kept, err = j.docker.dir(ctx, j.kept())
	return e, err
}

// mark returns the file that has the inode of the new data. It is written before the swap, which
// would undo itself if it were repeated.
func (e exchange) mark() string { return e.kept + ".swap" }

func (e exchange) swapped() (bool, error) {
	marked, err := os.ReadFile(e.mark())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	now, err := inode(e.kept)
	return now != string(marked), err
}

func inode(path string) (string, error) {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return "", fmt.Errorf("stat %s: %w", path, err)
	}
	return fmt.Sprint(s.Ino), nil
}

func (j *job) copyOut(ctx context.Context) (result machine.MigrateResult, err error) {
	if !j.has(ctx, j.Volume) || !j.Volumes.IsDirectory(j.Volume) {
		return result, errors.New("this node does not have its data")
	}
	for _, name := range []string{j.Volume, j.kept()} {
		if _, err = j.docker.VolumeCreate(ctx, client.VolumeCreateOptions{Name: name}); err != nil {
			return result, err
		}
	}
	e, err := j.exchange(ctx)
	if err != nil {
		return result, err
	}
	if _, err = os.Lstat(e.mark()); !errors.Is(err, fs.ErrNotExist) {
		return result, fmt.Errorf("volume %s keeps Docker's former data already", j.kept())
	}
	if err = checkOneFileSystem(e.own, e.kept); err != nil {
		return result, err
	}
	return j.copy(ctx, j.Volumes.Path(j.Volume), e.kept)
}

func (j *job) swap(ctx context.Context) error {
	e, err := j.exchange(ctx)
	if err != nil {
		return err
	}
	done, err := e.swapped()
	if err == nil && !done {
		if err = errors.Join(j.checkWhole(e.kept), j.checkAtRest(ctx)); err == nil {
			err = e.swap()
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(e.own)), durable.SyncDir(filepath.Dir(e.kept)), treesync.Release(e.kept))
}

func (e exchange) swap() error {
	fresh, err := inode(e.kept)
	if err != nil {
		return err
	}
	if err = durable.ReplaceFile(e.mark(), []byte(fresh), 0o600); err != nil {
		return err
	}
	if err = unix.Renameat2(unix.AT_FDCWD, e.kept, unix.AT_FDCWD, e.own, unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("exchange %s and %s: %w", e.kept, e.own, err)
	}
	return nil
}

// drop removes the node's local volume, if Docker has its data.
func (j *job) drop(ctx context.Context) error {
	if !j.has(ctx, j.Volume) {
		return nil
	}
	e, err := j.exchange(ctx)
	if err != nil {
		return err
	}
	if done, failed := e.swapped(); !done || failed != nil {
		return errors.Join(errors.New("its data has not been returned to Docker"), failed)
	}
	return j.Volumes.Remove(ctx, j.Volume, false)
}
