package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/replica"
)

// Disk stores a member's log, vote and snapshots. It can be slow, hang, fail, and
// lose what was not synced. It is a raft.LogStore, raft.MonotonicLogStore,
// raft.StableStore and raft.SnapshotStore. Like raftlog, it refuses entries that
// would leave a gap.
type Disk struct {
	mu    sync.Mutex
	rng   *rand.Rand
	log   []written
	first uint64 // index of the first entry in log
	kv    map[string][]byte
	term  uint64   // the last that a write was begun for; see risingTerms
	snaps []*saved // the newest first
	gone  bool     // the process that had it crashed

	delay time.Duration
	fails int
	full  bool
	hung  chan struct{} // nil unless it hangs

	unsynced time.Duration
	mangle   func(*raft.Log)
	greedy   bool
}

type written struct {
	raft.Log
	at time.Time
}

var errDisk = errors.New("input/output error")

// NewDisk returns an empty disk.
func NewDisk(seed uint64) *Disk {
	return &Disk{rng: rand.New(rand.NewPCG(seed, 7)), first: 1, kv: map[string][]byte{}}
}

// Fill leaves no free space but that which the log has reserved: snapshots fail.
func (d *Disk) Fill() { d.set(func() { d.full = true }) }

// Space is for [replica.Config].
func (d *Disk) Space() (replica.Space, error) {
	s := replica.Space{Free: 10 << 30, Total: 20 << 30}
	d.set(func() {
		if d.full {
			s.Free = 0
		}
	})
	return s, nil
}

// Slow delays every append, and every write of a term or a vote.
func (d *Disk) Slow(delay time.Duration) { d.set(func() { d.delay = delay }) }

// Fail makes the next n appends fail.
func (d *Disk) Fail(n int) { d.set(func() { d.fails = n }) }

// Hang makes appends wait for [Disk.Mend].
func (d *Disk) Hang() {
	d.set(func() {
		if d.hung == nil {
			d.hung = make(chan struct{})
		}
	})
}

// Mend ends all faults of the disk.
func (d *Disk) Mend() {
	d.set(func() {
		d.delay, d.fails, d.full = 0, 0, false
		if d.hung != nil {
			close(d.hung)
			d.hung = nil
		}
	})
}

// Forget makes a crash lose what was appended within a time before it, as if it
// was never synced.
func (d *Disk) Forget(within time.Duration) { d.set(func() { d.unsynced = within }) }

// Mangle changes the entries that are read.
func (d *Disk) Mangle(do func(*raft.Log)) { d.set(func() { d.mangle = do }) }

// Overdo makes each snapshot delete the whole log, even newer entries.
func (d *Disk) Overdo() { d.set(func() { d.greedy = true }) }

func (d *Disk) set(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

// Crash returns the disk as it is at this moment. Later writes of the crashed
// process do not reach it.
func (d *Disk) Crash() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := &Disk{ // the one that is gone does not write to what they share
		rng: d.rng, log: d.log, first: d.first, kv: maps.Clone(d.kv), snaps: slices.Clone(d.snaps),
		delay: d.delay, full: d.full, unsynced: d.unsynced, mangle: d.mangle, greedy: d.greedy,
	}
	if d.unsynced > 0 {
		flushed := time.Now().Add(-time.Duration(d.rng.Int64N(int64(d.unsynced))))
		for n := len(c.log); n > 0 && c.log[n-1].at.After(flushed); n-- {
			c.log = c.log[:n-1]
		}
	}
	d.gone = true
	if d.hung != nil {
		close(d.hung)
		d.hung = nil
	}
	return c
}

// StoreLogs implements raft.LogStore.
func (d *Disk) StoreLogs(logs []*raft.Log) error {
	d.mu.Lock()
	hung, delay := d.hung, d.delay
	d.mu.Unlock()
	if hung != nil {
		<-hung
	}
	if delay > 0 {
		<-time.After(delay)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone {
		return errDisk
	}
	if d.fails > 0 {
		d.fails--
		return errDisk
	}
	for _, l := range logs {
		if len(d.log) == 0 && (l.Index <= d.covered()+1 || d.greedy) {
			d.first = l.Index
		}
		if l.Index != d.first+uint64(len(d.log)) {
			return fmt.Errorf("entry %d follows %d entries from %d on, and a snapshot of %d", l.Index, len(d.log), d.first, d.covered())
		}
		d.log = append(d.log, written{*l, time.Now()})
	}
	return nil
}

// covered returns the last index that the newest snapshot covers.
func (d *Disk) covered() uint64 {
	if len(d.snaps) == 0 {
		return 0
	}
	return d.snaps[0].meta.Index
}

// StoreLog implements raft.LogStore.
func (d *Disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// IsMonotonic implements raft.MonotonicLogStore.
func (d *Disk) IsMonotonic() bool { return true }

// GetLog implements raft.LogStore.
func (d *Disk) GetLog(index uint64, out *raft.Log) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone {
		return errDisk // what of Raft outlived the crash is to halt
	}
	if index < d.first || index >= d.first+uint64(len(d.log)) {
		return raft.ErrLogNotFound
	}
	*out = d.log[index-d.first].Log
	if d.mangle != nil {
		d.mangle(out)
	}
	return nil
}

// FirstIndex implements raft.LogStore.
func (d *Disk) FirstIndex() (uint64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.log) == 0 {
		return 0, nil
	}
	return d.first, nil
}

// LastIndex implements raft.LogStore.
func (d *Disk) LastIndex() (uint64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.log) == 0 {
		return 0, nil
	}
	return d.first + uint64(len(d.log)) - 1, nil
}

// DeleteRange implements raft.LogStore. It deletes the beginning of the log, its
// end, or all of it.
func (d *Disk) DeleteRange(first, last uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	end := d.first + uint64(len(d.log)) // behind the last
	switch {
	case d.gone:
		return errDisk
	case first >= end || last < d.first || last < first:
	case first <= d.first:
		n := min(last+1, end) - d.first
		d.log, d.first = d.log[n:], d.first+n
	case last+1 >= end:
		d.log = d.log[:first-d.first]
	default:
		return fmt.Errorf("entries %d to %d are amidst the log", first, last)
	}
	return nil
}

var errNotFound = errors.New("not found") // Raft compares the text

// Set implements raft.StableStore.
func (d *Disk) Set(key, value []byte) error {
	var delay time.Duration
	d.set(func() { delay = d.delay })
	if delay > 0 && string(key) != "LastVoteTerm" { // which raftlog writes with the candidate
		<-time.After(delay)
	}
	d.set(func() { d.kv[string(key)] = bytes.Clone(value) })
	return nil
}

// Get implements raft.StableStore.
func (d *Disk) Get(key []byte) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	v, ok := d.kv[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return v, nil
}

// SetUint64 implements raft.StableStore.
func (d *Disk) SetUint64(key []byte, value uint64) error { return d.Set(key, fmt.Append(nil, value)) }

// GetUint64 implements raft.StableStore.
func (d *Disk) GetUint64(key []byte) (n uint64, err error) {
	v, err := d.Get(key)
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscan(string(v), &n)
	return n, err
}

// saved is a snapshot.
type saved struct {
	meta raft.SnapshotMeta
	data []byte
}

// sink is a snapshot that is being written. It exists when it is closed.
type sink struct {
	bytes.Buffer
	disk *Disk
	meta raft.SnapshotMeta
	over bool
}

// Create implements raft.SnapshotStore.
func (d *Disk) Create(v raft.SnapshotVersion, index, term uint64, conf raft.Configuration, at uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{disk: d, meta: raft.SnapshotMeta{
		Version: v, ID: fmt.Sprintf("%d-%d-%d", term, index, time.Now().UnixNano()), Index: index, Term: term, Configuration: conf, ConfigurationIndex: at,
	}}, nil
}

func (s *sink) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.over = true
	return nil
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	if s.over {
		return nil
	}
	s.over = true
	if space, _ := s.disk.Space(); space.Free == 0 {
		return syscall.ENOSPC
	}
	s.meta.Size = int64(s.Len())
	s.disk.set(func() {
		s.disk.snaps = append([]*saved{{s.meta, s.Bytes()}}, s.disk.snaps...)
		s.disk.snaps = s.disk.snaps[:min(2, len(s.disk.snaps))]
		if s.disk.greedy {
			s.disk.log = nil
		}
	})
	return nil
}

// List implements raft.SnapshotStore.
func (d *Disk) List() (metas []*raft.SnapshotMeta, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.snaps {
		metas = append(metas, new(s.meta))
	}
	return metas, nil
}

// Open implements raft.SnapshotStore.
func (d *Disk) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.snaps {
		if s.meta.ID == id {
			return new(s.meta), io.NopCloser(bytes.NewReader(s.data)), nil
		}
	}
	return nil, nil, errNotFound
}
