package managerrole

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"skep/pki/identity"
	"skep/store/durable"
	"skep/store/replica"
)

// asidePrefix and a Raft ID name the directory of a damaged replica. skep status reports it.
const asidePrefix = "raft.damaged-"

// SetAside keeps the files of a damaged replica until another has replaced it.
func (d *RaftDir) SetAside() error {
	id := d.Keys.State().RaftID
	if err := os.Rename(d.ReplicaDir(id), d.join(asidePrefix+id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return d.Keys.Update(func(st *identity.State) error {
		st.RaftID = ""
		return nil
	})
}

// Aside returns the replicas of this swarm that were set aside.
func (d *RaftDir) Aside(st identity.State) (all []replica.Config) {
	entries, _ := os.ReadDir(d.Root) // then there are none
	for _, e := range entries {
		if id, ok := strings.CutPrefix(e.Name(), asidePrefix); ok {
			c := d.Replica(id, st)
			c.Dir = d.join(e.Name())
			if isReplicaOf(st.ClusterID, c.Dir) {
				all = append(all, c)
			}
		}
	}
	return all
}

// EarlierPrefix and a number name a directory with Raft data that the node does not use, and
// that may be the only copy of a swarm's state. Skep never removes it; skep status reports it.
const EarlierPrefix = "raft.earlier-"

// KeepEarlier gives a directory a free name with [EarlierPrefix]. An empty one is removed.
func (d *RaftDir) KeepEarlier(dir string) error {
	if entries, err := os.ReadDir(dir); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err == nil && len(entries) == 0 {
		_ = os.Remove(dir) // a mount point stays
		return nil
	}
	for n := 1; ; n++ {
		to := d.join(fmt.Sprint(EarlierPrefix, n))
		if _, err := os.Lstat(to); err == nil {
			continue
		}
		if err := os.Rename(dir, to); err != nil {
			return fmt.Errorf("rename unused Raft data directory: %w", err)
		}
		d.Logger.Warn("renamed a Raft data directory that the node does not use", "from", dir, "kept", to)
		return durable.SyncDir(d.Root)
	}
}
