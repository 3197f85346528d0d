package raftlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrInUse is returned if another process, or another replica in this process,
// has the directory open.
var ErrInUse = errors.New("in use by another process")

// ErrForeign is returned for the directory of another replica or another swarm.
var ErrForeign = errors.New("belongs to another Raft member")

func (c *Config) owner() string {
	return fmt.Sprintf("cluster %s member %s\n", c.ClusterID, c.NodeID)
}

// claim writes the owner into the lock file, once.
//
// Invariant: a directory with an owner has had a log.
func claim(f *os.File, cfg Config) error {
	_, err := f.WriteAt([]byte(cfg.owner()), 0)
	return errors.Join(err, f.Sync())
}

// claimed reports whether the directory belongs to this replica. It is false for
// a new directory, and an error for another owner.
func claimed(f *os.File, cfg Config) (bool, error) {
	owner := cfg.owner()
	noted, err := io.ReadAll(io.LimitReader(f, 4<<10))
	switch {
	case err != nil:
		return false, err
	case string(noted) == owner:
		return true, nil
	case strings.HasPrefix(owner, string(noted)): // new, or incomplete after a crash
		return false, nil
	case !strings.HasPrefix(string(noted), "cluster "): // damaged: the sealed files prove the owner
		return true, nil
	}
	return false, fmt.Errorf("%s %w: its owner is %q, but this manager is %q", cfg.Dir, ErrForeign, strings.TrimSpace(string(noted)), strings.TrimSpace(owner))
}

// lock locks the directory until the file is closed or the process ends.
func lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = fmt.Errorf("%s is %w", dir, ErrInUse)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
