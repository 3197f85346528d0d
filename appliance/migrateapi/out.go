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

	"skep/admin/api"
	"skep/exec/treesync"
	"skep/store/durable"
)

func (j *job) kept() string { return api.KeptVolume(j.Volume, j.Round) }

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

func (j *job) copyOut(ctx context.Context) (result api.MigrateResult, err error) {
	if !j.has(ctx, j.Volume) || !j.Volumes.IsDirectory(j.Volume) {
		return result, errors.New("this node does not have its data")
	}
	from := j.Volumes.Path(j.Volume)
	if j.Remote {
		return j.copy(ctx, func() (treesync.Result, error) { return send(ctx, j.peer, from, j.MigrateStep) })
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
	if err = e.checkOpen(); err != nil {
		return result, err
	}
	return j.copy(ctx, func() (treesync.Result, error) { return transfer(ctx, from, e.kept, j.MigrateStep) })
}

// checkOpen fails unless the kept volume may take a copy, and can be swapped afterwards.
func (e exchange) checkOpen() error {
	if _, err := os.Lstat(e.mark()); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s keeps Docker's former data already", e.kept)
	}
	return checkOneFileSystem(e.own, e.kept)
}

func (j *job) swap(ctx context.Context) error {
	if j.Remote {
		return j.checkAtRest(ctx) // the helper does the rest
	}
	e, err := j.exchange(ctx)
	if err != nil {
		return err
	}
	return e.swapOnce(j.Round, func() error { return j.checkAtRest(ctx) })
}

// swapOnce swaps the last copy of a round in, unless that has been done or check fails.
func (e exchange) swapOnce(round string, check func() error) error {
	done, err := e.swapped()
	if err == nil && !done {
		if err = errors.Join(checkWhole(e.kept, round), check()); err == nil {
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

func (e exchange) checkSwapped() error {
	if done, err := e.swapped(); !done || err != nil {
		return errors.Join(errors.New("its data has not been returned to Docker"), err)
	}
	return nil
}

// drop removes the node's local volume, if Docker has its data. In a remote step the helper has said so.
func (j *job) drop(ctx context.Context) error {
	if !j.has(ctx, j.Volume) {
		return nil
	}
	if !j.Remote {
		e, err := j.exchange(ctx)
		if err == nil {
			err = e.checkSwapped()
		}
		if err != nil {
			return err
		}
	}
	return j.Volumes.Remove(ctx, j.Volume, false)
}
