package migrateapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/admin/api"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
)

// staged returns the directory of a volume's copy until it is placed.
func (a *API) staged(name string) string { return filepath.Join(a.Dir, name, "data") }

// originOf returns the file with the ID of the machine that a copy is from.
func (a *API) originOf(name string) string { return filepath.Join(a.Dir, name, "origin") }

func (j *job) copyIn(ctx context.Context) (result api.MigrateResult, err error) {
	if j.has(ctx, j.Volume) {
		return result, errors.New("this node has a volume of that name already: remove it if you don't need its data")
	}
	to := j.staged(j.Volume)
	if err = os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return result, err
	}
	if err = checkOneFileSystem(filepath.Dir(to), j.Volumes.Dir()); err != nil {
		return result, err
	}
	if err = durable.ReplaceFile(j.originOf(j.Volume), []byte(j.DockerNode), 0o600); err != nil {
		return result, err
	}
	if j.Remote {
		return j.copy(ctx, func() (treesync.Result, error) { return receive(ctx, j.peer, to, j.MigrateStep) })
	}
	from, err := j.docker.dir(ctx, j.Volume)
	if err != nil {
		return result, err
	}
	return j.copy(ctx, func() (treesync.Result, error) { return transfer(ctx, from, to, j.MigrateStep) })
}

// place renames the last copy into a new local volume. The kernel refuses that if the volume has files.
func (j *job) place(ctx context.Context) error {
	from, to := j.staged(j.Volume), j.Volumes.Path(j.Volume)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) && j.has(ctx, j.Volume) {
		return nil
	}
	if err := cmp.Or(checkWhole(from, j.Round), j.checkAtRest(ctx)); err != nil {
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

// written reports whether anything in the node's volume has changed since place renamed it there.
func (j *job) written(ctx context.Context) (written bool, err error) {
	root := j.Volumes.Path(j.Volume)
	// The rename was the last change of the directory that had the copy.
	former, err := os.Stat(filepath.Dir(j.staged(j.Volume)))
	if err != nil {
		return false, err
	}
	err = filepath.WalkDir(root, func(path string, _ fs.DirEntry, failed error) error {
		var s unix.Stat_t
		if failed = cmp.Or(failed, ctx.Err(), unix.Lstat(path, &s)); failed != nil {
			return failed
		}
		// Programs can set the time of modification, but not that of change. The root has that of the rename.
		changed := s.Ctim
		if path == root {
			changed = s.Mtim
		}
		if written = time.Unix(changed.Unix()).After(former.ModTime()); written {
			return fs.SkipAll
		}
		return nil
	})
	return written, err
}

// copies lists the copies, and the records of those that were placed.
func (a *API) copies() (list []api.SurveyedCopy) {
	entries, _ := os.ReadDir(a.Dir) // there may be none
	for _, e := range entries {
		if volumes.ValidName(e.Name()) {
			origin, _ := os.ReadFile(a.originOf(e.Name()))
			_, err := os.Lstat(a.staged(e.Name()))
			list = append(list, api.SurveyedCopy{Name: e.Name(), Origin: string(origin), Placed: errors.Is(err, fs.ErrNotExist)})
		}
	}
	return list
}

// removeTree removes copies. The client has checked that Docker still has their data.
func removeTree(dir string) error {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := volumes.UnmountedBelow(dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// checkWhole fails unless dir is the last copy of a round.
func checkWhole(dir, round string) error {
	note, err := treesync.Recover(dir)
	if err == nil && string(note) != round {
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
func (j *job) copy(ctx context.Context, round func() (treesync.Result, error)) (result api.MigrateResult, err error) {
	if j.Last {
		if err = j.checkAtRest(ctx); err != nil {
			return result, err
		}
	}
	done, err := round()
	if err == nil && j.Last {
		err = j.checkAtRest(ctx)
	}
	return api.MigrateResult{Size: done.Size, Sent: done.Sent}, err
}

func send(ctx context.Context, peer io.ReadWriter, from string, step api.MigrateStep) (treesync.Result, error) {
	return treesync.Send(ctx, peer, from, treesync.SendOptions{Source: step.DockerNode + from, Live: !step.Last, Note: []byte(step.Round)})
}

func receive(ctx context.Context, peer io.ReadWriter, to string, step api.MigrateStep) (treesync.Result, error) {
	return treesync.Receive(ctx, peer, to, treesync.ReceiveOptions{Accept: func([]byte) error {
		if note, _ := treesync.Note(to); len(note) > 0 && !step.Last { // of a move that was given up
			return treesync.Release(to)
		}
		return nil
	}})
}

func transfer(ctx context.Context, from, to string, step api.MigrateStep) (treesync.Result, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return treesync.Result{}, err
	}
	near, far := os.NewFile(uintptr(pair[0]), "sender"), os.NewFile(uintptr(pair[1]), "receiver")
	received := make(chan error)
	go func() {
		_, failed := receive(ctx, far, to, step)
		_ = far.Close()
		received <- failed
	}()
	result, err := send(ctx, near, from, step)
	_ = near.Close()
	return result, cmp.Or(err, <-received)
}
