package containers

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/containers/sqlitewal"
	"skep/exec/volumes"
)

// SQLite keeps its newest transactions in a log beside the database. If only the database's file is
// mounted, that log is in the container's own layer, and the next task does not have it. Many programs end
// without closing their database, so the node merges the log when a task ends.

const (
	walSuffix = "-wal"
	// checkpointTime is how much newer than its log a database may be for the log to be merged. A program that is killed
	// during a checkpoint has written the database shortly after the log.
	checkpointTime = 5 * time.Second
)

// sqliteLogs finds and merges such logs.
type sqliteLogs struct {
	dirs    record.Dirs
	index   *index
	procs   *procs.Table
	volumes *volumes.Store
	logger  *slog.Logger
}

// walName returns the name in the container's layer of the log that belongs to a mount.
func walName(m record.Mount) string { return "." + path.Clean("/"+m.Point.Destination) + walSuffix }

func (l *sqliteLogs) openLayer(id string) (*os.Root, error) {
	return os.OpenRoot(filepath.Join(l.dirs.Dir(id), "upper"))
}

// mountsWithWAL returns the mounts of single files from volumes that have a log in the container's layer.
func (l *sqliteLogs) mountsWithWAL(r *record.Container) (found []record.Mount) {
	for _, m := range r.Mounts {
		if m.Subpath == "" || m.Mount.ReadOnly || !l.volumes.IsDirectory(m.Volume) {
			continue
		}
		layer, err := l.openLayer(r.ID)
		if err != nil {
			return nil // it has been removed
		}
		if log, err := layer.Lstat(walName(m)); err == nil && log.Mode().IsRegular() && log.Size() > 0 {
			found = append(found, m)
		}
		layer.Close()
	}
	return found
}

// UnmergedLogs returns the paths in a running container of the logs that a snapshot of a volume lacks.
func (l *sqliteLogs) UnmergedLogs(id, volume string) (paths []string) {
	c := l.index.get(id)
	if c == nil {
		return nil
	}
	for _, m := range l.mountsWithWAL(new(c.Record())) {
		if m.Volume == volume {
			paths = append(paths, m.Point.Destination+walSuffix)
		}
	}
	return paths
}

// mergeLogs merges the logs of a task's container into their databases. It must be called after the container's
// processes have ended, and before the container releases its volumes.
func (l *sqliteLogs) mergeLogs(ctx context.Context, c *instance) {
	r := c.Record()
	if !r.IsTask() {
		return // Any other container is started again with its layer, as in Docker.
	}
	for _, m := range l.mountsWithWAL(&r) {
		// After a power cut the container holds no volume, so a promotion or a restore may have replaced the volume's
		// data meanwhile. The log belongs to the old database, and would corrupt the new one.
		replaced := slices.ContainsFunc(r.Extra.Volumes, func(g volumes.Grant) bool {
			if g.Name != m.Volume {
				return false
			}
			_, err := l.volumes.Find(volumes.Ref{ID: g.ID, Name: g.Name, Epoch: g.Epoch}, volumes.Home)
			return err != nil
		})
		if replaced {
			continue
		}
		allowSnapshots := c.melt(l.procs) // a snapshot during the merge would have a half-written database
		err := l.mergeLog(r.ID, m)
		allowSnapshots()
		if err != nil {
			l.logger.ErrorContext(ctx, "could not merge a SQLite write-ahead log into its database", "container", r.ID[:12], "database", m.Point.Destination, "err", err)
		}
	}
}

// mergeLog merges the log of one mount, and empties it.
func (l *sqliteLogs) mergeLog(id string, m record.Mount) error {
	layer, err := l.openLayer(id)
	if err != nil {
		return err
	}
	defer layer.Close()
	volume, err := os.OpenRoot(l.volumes.Path(m.Volume))
	if err != nil {
		return err
	}
	defer volume.Close()
	dbInfo, err := volume.Stat(m.Subpath)
	if err != nil || !dbInfo.Mode().IsRegular() {
		return err // The log beside a mounted directory is of something else.
	}
	logFile, err := layer.OpenFile(walName(m), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer logFile.Close()
	logInfo, err := logFile.Stat()
	switch {
	case err != nil:
		return err
	case !ownerMayWrite(logInfo, dbInfo):
		return fs.ErrPermission
	case dbInfo.ModTime().Sub(logInfo.ModTime()) > checkpointTime:
		// A checkpoint has merged the log already, or a user has copied another database over the file.
		return nil
	}
	db, err := volume.OpenFile(m.Subpath, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer db.Close()
	if err = sqlitewal.Merge(db, logFile); err != nil {
		return err
	}
	// If this container ever ran again, SQLite would apply the log to a database that has moved on.
	return logFile.Truncate(0)
}

// ownerMayWrite reports whether the owner of a log could have written the database. The node merges as root, so without
// this check any user in the container could change the database by planting a log.
func ownerMayWrite(log, db fs.FileInfo) bool {
	l, okLog := log.Sys().(*syscall.Stat_t)
	d, okDB := db.Sys().(*syscall.Stat_t)
	if !okLog || !okDB {
		return false
	}
	byGroup := l.Gid == d.Gid && d.Mode&0o020 != 0
	return l.Uid == 0 || l.Uid == d.Uid || byGroup || d.Mode&0o002 != 0
}
