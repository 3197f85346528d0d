// Package raftlog stores the log, the vote and the snapshots of a Raft replica on
// the disk, sealed: encrypted and authenticated by package seal.
//
// It returns exactly what was stored for an index of this replica in this cluster,
// or an error. Any damage is detected at the latest when the log is opened and read
// completely: a flipped bit, or a page or file that is missing, swapped or cut
// short. What it acknowledges is on the disk. After the first failure of the disk it
// refuses all further work, because the state of the disk is then unknown.
//
// It cannot detect that the whole directory was replaced by an older copy.
//
// The log and the vote are in one bbolt file under raft-boltdb, of which only
// the indexes and the lengths are readable; a snapshot is a file of its own.
package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"skep/pki/seal"
	"skep/store/durable"
	"skep/store/object"
)

// ErrDamaged is returned if the disk does not hold what was stored. The replica
// must not take part with it: it might vote twice, or miss entries that it
// acknowledged.
var ErrDamaged = errors.New("raft log is damaged")

// ErrFailed is returned after a failed read or write. The state of the disk is
// then unknown to this process; the next one checks it.
var ErrFailed error = failure{}

type failure struct{}

func (failure) Error() string { return "the disk failed" }

// ExitStatus is the exit code for the process: EX_IOERR of sysexits.h.
func (failure) ExitStatus() int { return 74 }

// Config holds what a Log needs.
type Config struct {
	// Dir holds only the log's files. It is created if it does not exist.
	Dir string
	// ClusterID and NodeID (the replica's ID) are authenticated with all sealed
	// data, so data copied from another cluster or replica does not decrypt.
	ClusterID, NodeID string
	Keyring           *seal.Keyring
	// Retain is the number of snapshots that are kept; 0 means 2.
	Retain int
	// Failed is called with the first failure, from any goroutine. It may be nil.
	Failed func(error)
	Logger *slog.Logger
}

// Log is a raft.LogStore, raft.StableStore and raft.MonotonicLogStore.
type Log struct {
	cfg    Config
	lock   *os.File
	inner  *raftboltdb.BoltStore
	domain string
	health health

	mu     sync.RWMutex
	bounds bounds            // of the valid entries
	stable map[string][]byte // as on the disk
	// voteTerm is the term of a vote whose candidate is still to come. Raft sets the two
	// one after the other, and [Log.Set] stores both in one write.
	voteTerm []byte
	// unreserved is the number of bytes that may be stored before [Log.keepReserve] again
	// allocates spare space in the file, which keeps the log writable on a full disk.
	unreserved int
}

// bounds are the first and last index of a log. Last is below First if it is
// empty. They are stored with every change of the log, because bbolt cannot
// detect that its last entries are missing.
type bounds struct {
	First uint64 `cbor:"first"`
	Last  uint64 `cbor:"last"`
}

func (b bounds) empty() bool { return b.Last < b.First }

const (
	fileName = "raft.db"
	// boundsIndex is the index under which the bounds are stored in the log. They
	// are in the same page as the last entries, so storing them costs nothing.
	boundsIndex = math.MaxUint64
	// stableKey is the bbolt key of the whole stable store, which is sealed as one value.
	stableKey = "stable"
	// notedKey is the key for the index of the newest snapshot, in the stable
	// store.
	notedKey = "skep snapshot"
	// formatKey is the key for the format of all that is stored. Without it the
	// format is 1.
	formatKey = "skep format"
	format    = 1
)

// ErrNewer is returned for a log that a newer version of this program has
// written.
var ErrNewer = errors.New("written by a newer version of Skep: run that version or a later one")

// Open opens the log in cfg.Dir, or creates it, and reads all of it.
func Open(cfg Config) (*Log, *Snapshots, error) {
	l := &Log{cfg: cfg, domain: seal.Domain("raft log", cfg.ClusterID, cfg.NodeID)}
	l.health.failed = cfg.Failed
	snaps := &Snapshots{cfg: &l.cfg, dir: filepath.Join(cfg.Dir, "snapshots"), health: &l.health, log: l, sinks: map[*sink]bool{}}
	err := os.MkdirAll(snaps.dir, 0o700)
	if err == nil {
		l.lock, err = lock(cfg.Dir)
	}
	if err == nil {
		if err = l.claimDir(); err == nil {
			err = l.openAll(snaps)
		}
		if err != nil {
			err = errors.Join(err, l.lock.Close())
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("open raft log: %w", err)
	}
	return l, snaps, nil
}

// claimDir creates an empty log in a new directory, and then records this replica
// as the owner in the lock file. A recorded owner thus proves that there was a log.
// If that log is missing, the error is [ErrDamaged]: with an empty one, the replica
// would forget its vote and the entries that it acknowledged.
func (l *Log) claimDir() error {
	before, err := claimed(l.lock, l.cfg)
	if err != nil {
		return err
	}
	path := filepath.Join(l.cfg.Dir, fileName)
	if _, err := os.Stat(path); before && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %s is missing", ErrDamaged, path)
	}
	if err := create(path); err != nil || before {
		return err
	}
	return claim(l.lock, l.cfg)
}

func (l *Log) openAll(snaps *Snapshots) error {
	if err := snaps.scrub(); err != nil {
		return err
	}
	path := filepath.Join(l.cfg.Dir, fileName)
	if err := checkFile(path); err != nil {
		return err
	}
	err := guard(func() (err error) {
		l.inner, err = raftboltdb.New(options(path))
		return err
	})
	if err != nil {
		return err
	}
	if err := guard(func() error { return l.load(snaps.newest()) }); err != nil {
		return errors.Join(err, guard(l.inner.Close))
	}
	if err := snaps.removeBad(); err != nil {
		return errors.Join(err, guard(l.inner.Close))
	}
	return nil
}

func options(path string) raftboltdb.Options {
	return raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
		Timeout: time.Second, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true,
	}}
}

// prepared is the initial size of the file.
const prepared = 16 << 20

// create creates the file, if there is none. The file gets its name only when it
// is complete on the disk, so an incomplete file with that name is damaged.
func create(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	part := path + partSuffix
	if err := os.Remove(part); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	db, err := raftboltdb.New(options(part))
	if err != nil {
		return err
	}
	if err := db.Close(); err != nil {
		return err
	}
	if err := prepare(part); err != nil {
		return err
	}
	if err := os.Rename(part, path); err != nil {
		return err
	}
	dir := filepath.Dir(path)
	return errors.Join(durable.SyncDir(dir), durable.SyncDir(filepath.Dir(dir)))
}

// prepare writes all blocks of the file in advance. A write to an unallocated
// block makes the next sync wait for the file system's journal, too.
func prepare(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	zeros := make([]byte, 1<<20)
	for at := info.Size(); at < prepared && err == nil; at += int64(len(zeros)) {
		_, err = f.WriteAt(zeros[:min(int64(len(zeros)), prepared-at)], at)
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// Close closes the file and releases the lock.
func (l *Log) Close() error {
	if err := errors.Join(guard(l.inner.Close), l.lock.Close()); err != nil {
		return fmt.Errorf("close raft log: %w", err)
	}
	return nil
}

// health records the first failure.
type health struct {
	failed func(error)
	mu     sync.Mutex
	err    error
}

func (h *health) check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

// fail records err, if it is not nil and the first failure.
func (h *health) fail(err error) error {
	if err == nil {
		return nil
	}
	if !errors.Is(err, ErrFailed) {
		err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	h.mu.Lock()
	first := h.err == nil
	if first {
		h.err = err
	}
	h.mu.Unlock()
	if first && h.failed != nil {
		h.failed(err)
	}
	return err
}

// run runs an operation, unless the store has failed before.
func (h *health) run(what string, do func() error) error {
	if err := h.check(); err != nil {
		return err
	}
	if err := guard(do); err != nil {
		return h.fail(fmt.Errorf("%s: %w", what, err))
	}
	return nil
}

// guard turns a panic at a bad page, and a fault in the mapped file, into an
// error.
func guard(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, p)
		}
	}()
	return do()
}

func (l *Log) seal(index uint64, plain []byte) *raft.Log {
	return &raft.Log{Index: index, Data: l.cfg.Keyring.Seal(l.at(index), plain)}
}

func (l *Log) open(index uint64) ([]byte, error) {
	var sealed raft.Log
	if err := l.inner.GetLog(index, &sealed); err != nil {
		return nil, err
	}
	if sealed.Index != index {
		return nil, fmt.Errorf("%w: entry %d is stored as %d", ErrDamaged, sealed.Index, index)
	}
	plain, err := l.cfg.Keyring.Open(l.at(index), sealed.Data)
	if err != nil {
		return nil, fmt.Errorf("%w: entry %d: %w", ErrDamaged, index, err)
	}
	return plain, nil
}

func (l *Log) sealedBounds(b bounds) (*raft.Log, error) {
	plain, err := object.Encode(b)
	if err != nil {
		return nil, err
	}
	return l.seal(boundsIndex, plain), nil
}
