package replica

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// halt ends the member after an error of the disk. Raft panics if it cannot read
// an entry or write its vote, which would end the process without a message to
// the user. So the error goes to Run, which ends the member, and the goroutine of
// Raft that got it ends here. Raft can shut down without it.
func (m *Member) halt(err error) error {
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	m.fail(err)
	select {
	case <-m.started:
		runtime.Goexit()
		return nil
	default:
		return err // not running yet
	}
}

type haltingLog struct {
	raft.LogStore
	m *Member
}

// GetLog ends the calling goroutine if an entry is missing because it could not
// be stored: Raft may have deleted entries without recording that, and would
// panic. A missing entry that is committed and not applied yet is damage.
func (l *haltingLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if errors.Is(err, raft.ErrLogNotFound) && l.m.broken.Load() {
		runtime.Goexit()
	}
	if errors.Is(err, raft.ErrLogNotFound) && l.m.running() && index > l.m.raft.AppliedIndex() && index <= l.m.raft.CommitIndex() {
		err = fmt.Errorf("%w: entry %d is committed but missing from the log", ErrDamaged, index)
	}
	return l.m.halt(err)
}

// StoreLogs returns its error to Raft, which then steps down.
func (l *haltingLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) > 0 && logs[0] == l.m.unstored.Load() {
		return nil // see cut
	}
	// A goroutine keeps its processor during a short system call. Proposers that are ready
	// would wait for the sync, and then be stored one at a time.
	runtime.Gosched()
	defer l.m.timed("store log entries")()
	defer l.m.pace.wrote(time.Now())
	err := l.LogStore.StoreLogs(logs)
	if err != nil {
		l.m.broken.Store(true)
		l.m.fail(err)
	}
	return err
}

func (l *haltingLog) DeleteRange(first, last uint64) error {
	defer l.m.timed("delete log entries")()
	return l.LogStore.DeleteRange(first, last)
}

func (l *haltingLog) IsMonotonic() bool {
	s, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && s.IsMonotonic()
}

type haltingStable struct {
	raft.StableStore
	m    *Member
	term atomic.Uint64 // the last that was stored
}

func (s *haltingStable) Set(key, value []byte) error {
	defer s.m.timed("store vote")()
	defer s.m.wroteVote(time.Now())
	return s.m.halt(s.StableStore.Set(key, value))
}

// SetUint64 does not store a term again. Raft does that when a candidate gets the winner's
// first heartbeat, which must not wait for the disk.
func (s *haltingStable) SetUint64(key []byte, value uint64) error {
	defer s.m.timed("store vote")()
	if string(key) != termKey {
		return s.m.halt(s.StableStore.SetUint64(key, value))
	}
	if value != 0 && value == s.term.Load() {
		return nil
	}
	s.m.terms.storing(value)
	defer s.m.wroteVote(time.Now())
	err := s.StableStore.SetUint64(key, value)
	if err == nil {
		s.term.Store(value)
	}
	return s.m.halt(err)
}

// termKey is Raft's key for the current term.
const termKey = "CurrentTerm"

// timedSnapshots times the writes of snapshots.
type timedSnapshots struct {
	raft.SnapshotStore
	m *Member
}

func (s *timedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	defer s.m.timed("create snapshot")()
	k, err := s.SnapshotStore.Create(version, index, term, conf, confIndex, trans)
	if err != nil {
		return nil, err
	}
	return &timedSink{k, s.m}, nil
}

type timedSink struct {
	raft.SnapshotSink
	m *Member
}

func (k *timedSink) Write(b []byte) (int, error) {
	defer k.m.timed("write snapshot")()
	return k.SnapshotSink.Write(b)
}

func (k *timedSink) Close() error {
	defer k.m.timed("finish snapshot")()
	return k.SnapshotSink.Close()
}
