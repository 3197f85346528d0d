package replica

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/durable"
	"skep/store/raftlog"
)

// Seed creates a new group with one member, whose state is the given one. Its log
// continues after the state's index. cfg.Dir must not hold a member, and must be removed
// after an error.
func Seed(cfg Config, state *store.Snapshot) error {
	log, snaps, err := raftlog.Open(logConfig(cfg, cfg.Dir))
	if err != nil {
		return fmt.Errorf("seed Raft cluster: %w", err)
	}
	err = seed(cfg, Stores{log, log, snaps}, state)
	if err = errors.Join(err, log.Close(), durable.SyncDir(filepath.Dir(cfg.Dir))); err != nil {
		return fmt.Errorf("seed Raft cluster: %w", err)
	}
	return nil
}

func seed(cfg Config, to Stores, state *store.Snapshot) error {
	const term = 1
	address, transport := raft.NewInmemTransport(raft.ServerAddress(cfg.NodeID))
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(cfg.ID), Address: address}}}
	sink, err := to.Snapshots.Create(raft.SnapshotVersionMax, state.Index, term, only, 1, transport)
	if err != nil {
		return err
	}
	if err = (saved{state}).Persist(sink); err != nil {
		return err
	}
	return to.Stable.SetUint64([]byte("CurrentTerm"), term)
}
