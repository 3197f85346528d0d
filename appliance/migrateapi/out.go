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

// This file has the way back from Skep to Docker. copyOut fills a second volume of Docker's, the kept one.
// swap exchanges the directories of the two in one rename, so that Docker's volume has the new data and
// the kept one has the former. drop then removes the node's volume.

// kept returns the name of the kept volume.
func (j *job) kept() string { return api.KeptVolume(j.Volume, j.Round) }

// exchange has the directories of Docker's own volume and of the kept one.
type exchange struct{ own, kept string }

func (j *job) exchange(ctx context.Context) (e exchange, err error) {
	if e.own, err = j.docker.dir(ctx, j.Volume); err != nil {
		return e, err
	}
	e.kept, err = j.docker.dir(ctx, j.kept())
	return e, err
}

// mark returns the path of the file that makes the swap safe to repeat. A second exchange would undo the
// first, so the inode of the new data is written to this file before the first.
func (e exchange) mark() string { return e.kept + ".swap" }

// swapped reports whether the exchange has happened. The mark alone does not tell, because a crash may
// have come between it and the rename. The marked inode must also have left the kept volume.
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

// copyOut makes one sync from the node's volume to the kept one.
func (j *job) copyOut(ctx context.Context) (result api.MigrateResult, err error) {
	if !j.has(ctx, j.Volume) || !j.Volumes.IsDirectory(j.Volume) {
		return result, errors.New("this node does not have the volume's data")
	}
	from := j.Volumes.Path(j.Volume)
	if j.Remote {
		return j.copy(ctx, func() (treesync.Result, error) { return send(ctx, j.peer, from, j.MigrateStep) })
	}
	// Docker's own volume may have been removed since the move, and the exchange needs both.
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
		// A swap has begun, so a copy could overwrite the data that Docker had before the move.
		return fmt.Errorf("%s already holds Docker's data from before the move, which must not be overwritten", e.kept)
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
	// This also runs when the step is repeated, because a crash may have come right after the rename.
	// treesync's note goes, since the kept volume no longer has the copy that it describes.
	return errors.Join(durable.SyncDir(filepath.Dir(e.own)), durable.SyncDir(filepath.Dir(e.kept)), treesync.Release(e.kept))
}

// swap writes the mark, and exchanges the two directories. Nothing is deleted.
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
		return errors.Join(errors.New("the volume's data has not been moved back to Docker"), err)
	}
	return nil
}

// drop removes the node's local volume, but only if the swap has given its data to Docker. In a remote
// step the helper has checked that before.
func (j *job) drop(ctx context.Context) error {
	if !j.has(ctx, j.Volume) {
		return nil // an interrupted command has removed it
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
