package membership

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"skep/store/durable"
)

// EarlierPrefix and a number name a directory with Raft data that the node does not use, and
// that may be the only copy of a swarm's state. Skep never removes it; skep status reports it.
const EarlierPrefix = "raft.earlier-"

// beforeSuffix ends the name of a replica from which a forced recovery has made the next.
const beforeSuffix = ".before-recovery"

// makeRoom clears the disk for the state of a swarm. The managers send tasks and networks
// again. Raft data that is still there is not known to be this node's, so it is kept.
func (m *Membership) makeRoom() error {
	for _, name := range []string{"tasks", "networks"} {
		if err := os.RemoveAll(m.dir(name)); err != nil {
			return err
		}
	}
	return m.keepEarlier(m.dir("raft"))
}

// removeReplicas removes the node's replica, and those of its swarm that forced recoveries
// have left beside it.
func (m *Membership) removeReplicas(cluster, raftID string) error {
	if raftID == "" {
		return nil // a worker has made none
	}
	entries, _ := os.ReadDir(m.dir("raft")) // then there are none
	for _, e := range entries {
		dir := m.replicaDir(e.Name())
		_ = syscall.Rmdir(dir) // an empty one never got its name into the keystore
		if e.Name() == raftID || strings.HasSuffix(e.Name(), beforeSuffix) && isReplicaOf(cluster, dir) {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// isReplicaOf reports whether a directory has a replica of a swarm.
func isReplicaOf(cluster, dir string) bool {
	owner, _ := os.ReadFile(filepath.Join(dir, "lock")) // without it the owner is unknown
	return strings.HasPrefix(string(owner), "cluster "+cluster+" ")
}

// keepEarlier gives a directory a free name with [EarlierPrefix]. An empty one is removed.
func (m *Membership) keepEarlier(dir string) error {
	if entries, err := os.ReadDir(dir); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err == nil && len(entries) == 0 {
		_ = os.Remove(dir) // a mount point stays
		return nil
	}
	for n := 1; ; n++ {
		to := m.dir(fmt.Sprint(EarlierPrefix, n))
		if _, err := os.Lstat(to); err == nil {
			continue
		}
		if err := os.Rename(dir, to); err != nil {
			return fmt.Errorf("set Raft data aside that the node does not use: %w", err)
		}
		m.cfg.Logger.Warn("set Raft data aside that the node does not use", "from", dir, "kept", to)
		return durable.SyncDir(m.cfg.Dir)
	}
}
