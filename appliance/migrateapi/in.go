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

// This file has the way from Docker to Skep. copyIn fills a staged directory that nothing mounts, first
// while the services run and once more after they have stopped. place then renames it into a volume.

// staged returns the directory of a volume's copy until it is placed.
func (a *API) staged(name string) string { return filepath.Join(a.Dir, name, "data") }

// originOf returns the file with the ID of the machine that a copy is from.
func (a *API) originOf(name string) string { return filepath.Join(a.Dir, name, "origin") }

// copyIn makes one sync from Docker's volume to the staged directory.
func (j *job) copyIn(ctx context.Context) (result api.MigrateResult, err error) {
	if j.has(ctx, j.Volume) {
		// place would fail on its files, and by then the services have stopped.
		return result, errors.New("this node has a volume of that name already: remove it if you don't need its data")
	}
	to := j.staged(j.Volume)
	if err = os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return result, err
	}
	if err = checkOneFileSystem(filepath.Dir(to), j.Volumes.Dir()); err != nil {
		return result, err
	}
	// finish deletes an unused copy only after it has seen the original on this machine.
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
	from := j.staged(j.Volume)
	to := j.Volumes.Path(j.Volume)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) && j.has(ctx, j.Volume) {
		return nil // an interrupted command has placed it
	}
	if err := cmp.Or(checkWhole(from, j.Round), j.checkAtRest(ctx)); err != nil {
		return err
	}
	// Create returns an existing volume as it is, such as the empty one of an interrupted attempt.
	if _, err := j.Volumes.Create(ctx, volume.CreateRequest{Name: j.Volume}); err != nil {
		return err
	}
	if !j.Volumes.IsDirectory(j.Volume) {
		// Containers would mount what its options name, and never see the data.
		return errors.New("this node already has a volume of that name, and its driver options would hide the migrated data: remove that volume")
	}
	if err := unix.Rename(from, to); err != nil {
		return fmt.Errorf("rename the copy to %s: %w", to, err)
	}
	return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(j.Volumes.Dir()), durable.SyncDir(filepath.Dir(from)))
}

// written reports whether anything in the node's volume has changed since place renamed it there.
func (j *job) written(ctx context.Context) (written bool, err error) {
	root := j.Volumes.Path(j.Volume)
	// The rename was the last change of the staged directory's parent, which therefore has its time.
	parent, err := os.Stat(filepath.Dir(j.staged(j.Volume)))
	if err != nil {
		return false, err
	}
	err = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		var s unix.Stat_t
		if err = cmp.Or(err, ctx.Err(), unix.Lstat(path, &s)); err != nil {
			return err
		}
		// Programs can set a file's mtime, but not its ctime. The rename itself has changed the ctime of
		// the root, so there the mtime has to do.
		changed := s.Ctim
		if path == root {
			changed = s.Mtim
		}
		written = time.Unix(changed.Unix()).After(parent.ModTime())
		if written {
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

// checkWhole fails unless dir is the last copy of a round. Only that copy has the round's name as its
// note: it was made after the containers had stopped, and was verified.
func checkWhole(dir, round string) error {
	note, err := treesync.Recover(dir)
	if err == nil && string(note) != round {
		err = errors.New("the final copy of the volume, which is made after the containers stop, is missing")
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

// copy makes one sync. The last one is verified, and flushed to disk. It fails if a file changes meanwhile, or if
// a container has the volume before or after it, because the copy could then lack writes.
func (j *job) copy(ctx context.Context, syncOnce func() (treesync.Result, error)) (result api.MigrateResult, err error) {
	if j.Last {
		if err = j.checkAtRest(ctx); err != nil {
			return result, err
		}
	}
	done, err := syncOnce()
	if err == nil && j.Last {
		err = j.checkAtRest(ctx)
	}
	return api.MigrateResult{Size: done.Size, Sent: done.Sent}, err
}

// send sends a directory. Before the last sync its containers still write, so the sync is a live one.
func send(ctx context.Context, peer io.ReadWriter, from string, step api.MigrateStep) (treesync.Result, error) {
	return treesync.Send(ctx, peer, from, treesync.SendOptions{Source: step.DockerNode + from, Live: !step.Last, Note: []byte(step.Round)})
}

func receive(ctx context.Context, peer io.ReadWriter, to string, step api.MigrateStep) (treesync.Result, error) {
	return treesync.Receive(ctx, peer, to, treesync.ReceiveOptions{Accept: func([]byte) error {
		// The last copy of a move that was given up still counts as whole, and a live sync must not
		// write to a whole copy. The sender has the newer data, so the note can go.
		if note, _ := treesync.Note(to); len(note) > 0 && !step.Last {
			return treesync.Release(to)
		}
		return nil
	}})
}

// transfer makes a sync between two directories of this machine.
func transfer(ctx context.Context, from, to string, step api.MigrateStep) (treesync.Result, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return treesync.Result{}, err
	}
	near, far := os.NewFile(uintptr(pair[0]), "sender"), os.NewFile(uintptr(pair[1]), "receiver")
	received := make(chan error)
	go func() {
		_, err := receive(ctx, far, to, step)
		_ = far.Close()
		received <- err
	}()
	result, err := send(ctx, near, from, step)
	_ = near.Close()
	return result, cmp.Or(err, <-received)
}
