package managerrole

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"skep/pki/identity"
	"skep/store/replica"
)

// RaftDir is the Raft data in a node's data directory.
type RaftDir struct {
	// Root is the node's data directory.
	Root string
	// Keys has the name of the replica in use, and the keys that seal it.
	Keys   *identity.Keystore
	Logger *slog.Logger
	// Edit lets a simulation change the configuration of each replica. It may be nil.
	Edit func(*replica.Config)
}

// Path returns the directory that has the replicas.
func (d *RaftDir) Path() string { return d.join("raft") }

func (d *RaftDir) join(name string) string { return filepath.Join(d.Root, name) }

// ReplicaDir returns the directory of a replica.
func (d *RaftDir) ReplicaDir(raftID string) string { return filepath.Join(d.Path(), raftID) }

// Replica returns the configuration of a replica on this node's disk.
func (d *RaftDir) Replica(raftID string, st identity.State) replica.Config {
	c := replica.Config{
		Dir: d.ReplicaDir(raftID), ID: raftID, NodeID: st.NodeID, ClusterID: st.ClusterID,
		Keyring: d.Keys.Keyring(), Logger: d.Logger,
	}
	if d.Edit != nil {
		d.Edit(&c)
	}
	return c
}

// Check checks that the replica's directory exists: a replica that has lost its
// votes and its log must not go on under its name.
//
// Invariant: the directory of a replica is older than its name in the keystore,
// but for the first one of a swarm that is being founded.
func (d *RaftDir) Check(st identity.State) error {
	if len(st.Founding) > 0 {
		return nil
	}
	if _, err := os.Stat(d.ReplicaDir(st.RaftID)); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("open replica: %w: the swarm's state is missing from %s", replica.ErrDamaged, d.ReplicaDir(st.RaftID))
	}
	return nil
}

// Drop removes the node's replica, if it has one.
func (d *RaftDir) Drop() error {
	was := d.Keys.State()
	if was.RaftID == "" {
		return nil
	}
	// The name goes first: without it the files are not used.
	err := d.Keys.Update(func(st *identity.State) error {
		st.RaftID = ""
		return nil
	})
	if err != nil {
		return err
	}
	if err = d.Remove(was.ClusterID, was.RaftID); err != nil {
		return err
	}
	return d.KeepEarlier(d.Path())
}

// Remove removes the node's replica, and those of its swarm that forced recoveries
// have left beside it.
func (d *RaftDir) Remove(cluster, raftID string) error {
	if raftID == "" {
		return nil // a worker has made none
	}
	entries, _ := os.ReadDir(d.Path()) // then there are none
	for _, e := range entries {
		dir := d.ReplicaDir(e.Name())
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
