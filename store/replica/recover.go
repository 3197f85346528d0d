package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"skep/pki/seal"
	"skep/store"
	"skep/store/raftlog"
)

// Recover creates a new group with one member from the state of a member whose
// group has lost its majority for good. from is the old member, which must not
// run. to is the new one, with another ID and another directory. Everything in
// the old member's log counts, acknowledged or not.
//
// The old directory is not changed. The new one gets its name when it is
// complete, so Recover can be called again after a crash. The members of the old
// group must never be contacted again: they would return the new one to their
// state.
func Recover(ctx context.Context, from, to Config) error {
	if err := recoverGroup(ctx, from, to); err != nil {
		return fmt.Errorf("recover Raft cluster: %w", err)
	}
	return nil
}

func recoverGroup(ctx context.Context, from, to Config) (err error) {
	if to.ID == from.ID || to.Dir == from.Dir {
		return fmt.Errorf("the new member %s in %s must have a different ID and directory than the old one", to.ID, to.Dir)
	}
	if _, err = os.Stat(to.Dir); !errors.Is(err, os.ErrNotExist) {
		return errors.Join(err, fmt.Errorf("%s already exists", to.Dir))
	}
	part := to.Dir + ".part"
	if err = os.RemoveAll(part); err != nil {
		return err
	}
	old, closeOld, err := remains(ctx, from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeOld()) }()
	fresh, freshSnaps, err := raftlog.Open(logConfig(to, part))
	if err != nil {
		return err
	}
	err = carryOver(ctx, from, to, old, Stores{fresh, fresh, freshSnaps})
	if err = errors.Join(err, fresh.Close()); err != nil {
		return errors.Join(err, os.RemoveAll(part))
	}
	if err = os.Rename(part, to.Dir); err != nil {
		return err
	}
	d, err := os.Open(filepath.Dir(to.Dir))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// remains opens the stores of a member, or what can be read of them if they are damaged.
func remains(ctx context.Context, cfg Config) (_ Stores, closeAll func() error, err error) {
	if _, err = os.Stat(cfg.Dir); err != nil { // opening would make an empty log under the member's ID
		return Stores{}, nil, err
	}
	disk, snaps, err := raftlog.Open(logConfig(cfg, cfg.Dir))
	if err == nil {
		return Stores{disk, disk, snaps}, disk.Close, nil
	}
	if !errors.Is(err, ErrDamaged) || errors.Is(err, seal.ErrNoKey) {
		return Stores{}, nil, err
	}
	cfg.Logger.WarnContext(ctx, "reading what is left of a damaged Raft log; the last changes may be lost", "err", err)
	logs, snaps, err := raftlog.Salvage(logConfig(cfg, cfg.Dir))
	return Stores{logs, logs, snaps}, func() error { return nil }, err
}

func logConfig(cfg Config, dir string) raftlog.Config {
	return raftlog.Config{Dir: dir, ClusterID: cfg.ClusterID, NodeID: cfg.ID, Keyring: cfg.Keyring, Logger: cfg.Logger}
}

// carryOver saves the whole state of the old stores as the first snapshot of the
// new ones, with the new member as the only one.
func carryOver(ctx context.Context, from, to Config, old, fresh Stores) error {
	reader := &Member{Store: store.New(), cfg: from, failed: make(chan error, 1)}
	conf := reader.config()
	conf.LocalID = raft.ServerID(to.ID)
	_, wire := raft.NewInmemTransport(raft.ServerAddress(to.NodeID))
	only := raft.Configuration{Servers: []raft.Server{{ID: conf.LocalID, Address: raft.ServerAddress(to.NodeID)}}}
	last, err := old.Log.LastIndex()
	if err != nil {
		return err
	}
	f := &fsm{member: reader}
	err = raft.RecoverCluster(conf, f, keptLog{old.Log}, old.Stable, carriedSnapshots{old.Snapshots, fresh.Snapshots}, wire, only)
	if err != nil {
		return errors.Join(err, f.broken)
	}
	// Keep the term, so that no vote can be given twice in it.
	term, err := old.Stable.GetUint64([]byte(termKey))
	if err != nil {
		return err
	}
	metas, err := fresh.Snapshots.List()
	if err != nil {
		return err
	}
	for _, meta := range metas {
		term = max(term, meta.Term) // a damaged log has lost its own
	}
	if err := fresh.Stable.SetUint64([]byte(termKey), term); err != nil {
		return err
	}
	from.Logger.WarnContext(ctx, "created a new Raft cluster from the state of this member", "member", to.ID, "log", last, "state", reader.Snapshot().Index)
	return nil
}

// keptLog is read-only: the old log must not change.
type keptLog struct{ raft.LogStore }

func (keptLog) DeleteRange(uint64, uint64) error { return nil }

// carriedSnapshots reads from one store and writes to another.
type carriedSnapshots struct {
	raft.SnapshotStore
	to raft.SnapshotStore
}

func (s carriedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	return s.to.Create(version, index, term, conf, confIndex, trans)
}
