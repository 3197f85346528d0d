package migrateapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/admin/machine"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
)

// staged returns the directory of a volume's copy until it is placed.
func (a *API) staged(name string) string { return filepath.Join(a.Dir, name, "data") }

func (j *job) copyIn(ctx context.Context) (result machine.MigrateResult, err error) {
	if j.has(ctx, j.Volume) {
		return result, errors.New("this node has a volume of that name already: remove it if you don't need its data")
	}
	from, err := j.docker.dir(ctx, j.Volume)
	if err != nil {
		return result, err
	}
	to := j.staged(j.Volume)
	if err = os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return result, err
	}
	if err = checkOneFileSystem(filepath.Dir(to), j.Volumes.Dir()); err != nil {
		return result, err
	}
	return j.copy(ctx, from, to)
}

// place renames the last copy into a new local volume. The kernel refuses that if the volume has files.
func (j *job) place(ctx context.Context) error {
	from, to := j.staged(j.Volume), j.Volumes.Path(j.Volume)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) && j.has(ctx, j.Volume) {
		return nil
	}
	if err := cmp.Or(j.checkWhole(from), j.checkAtRest(ctx)); err != nil {
		return err
	}
	if _, err := j.Volumes.Create(ctx, volume.CreateRequest{Name: j.Volume}); err != nil {
		return err
	}
	if !j.Volumes.IsDirectory(j.Volume) {
		return errors.New("this node has a volume of that name with options: remove it")
	}
	if err := unix.Rename(from, to); err != nil {
		return fmt.Errorf("rename the copy to %s: %w", to, err)
	}
	return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(j.Volumes.Dir()), durable.SyncDir(filepath.Dir(from)))
}

func (a *API) tidy() error {
	if _, err := os.Lstat(a.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := volumes.UnmountedBelow(a.Dir); err != nil {
		return err
	}
	return os.RemoveAll(a.Dir)
}

// checkWhole fails unless dir is the last copy of this round.
func (j *job) checkWhole(dir string) error {
	note, err := treesync.Recover(dir)
	if err == nil && string(note) != j.Round {
		err = errors.New("there is no copy that was made after the containers stopped")
	}
	return err
}

// checkOneFileSystem fails early where the rename would fail, which comes after the services have stopped.
func checkOneFileSystem(a, b string) error {
	var first, second unix.Stat_t
	if err := errors.Join(unix.Stat(a, &first), unix.Stat(b, &second)); err != nil {
		return fmt.Errorf("stat %s and %s: %w", a, b, err)
	}
	if first.Dev != second.Dev {
		return fmt.Errorf("%s and %s must be on one file system", a, b)
	}
	return nil
}

// copy makes one round. The last one is verified and synced, and fails if a file changes meanwhile.
func (j *job) copy(ctx context.Context, from, to string) (result machine.MigrateResult, err error) {
	if j.Last {
		err = j.checkAtRest(ctx)
	} else if note, _ := treesync.Note(to); len(note) > 0 { // of a move that was given up
		err = treesync.Release(to)
	}
	if err != nil {
		return result, err
	}
	done, err := transfer(ctx, from, to, treesync.SendOptions{Source: from, Live: !j.Last, Note: []byte(j.Round)})
	if err == nil && j.Last {
		err = j.checkAtRest(ctx)
	}
	return machine.MigrateResult{Size: done.Size, Sent: done.Sent}, err
}

func transfer(ctx context.Context, from, to string, o treesync.SendOptions) (treesync.Result, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return treesync.Result{}, err
	}
	near, far := os.NewFile(uintptr(pair[0]), "sender"), os.NewFile(uintptr(pair[1]), "receiver")
	received := make(chan error)
	go func() {
		_, failed := treesync.Receive(ctx, far, to, treesync.ReceiveOptions{})
		_ = far.Close()
		received <- failed
	}()
	result, err := treesync.Send(ctx, near, from, o)
	_ = near.Close()
	return result, cmp.Or(err, <-received)
}
