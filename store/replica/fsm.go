package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"skep/store"
)

// fsm applies Raft's entries to the store. Raft calls it from one goroutine.
type fsm struct {
	member *Member
	broken error // if set, nothing more is applied
}

// Apply returns nil, or the error for the proposer of the entry.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. Raft also passes its configurations.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	entries, at := make([]store.Entry, 0, len(logs)), make([]int, 0, len(logs))
	for i, l := range logs {
		if results[i] = f.broken; f.broken == nil && l.Type == raft.LogCommand {
			entries, at = append(entries, store.Entry{Index: l.Index, Command: l.Data}), append(at, i)
		}
	}
	for i, err := range f.member.ApplyAll(entries) {
		results[at[i]] = err
		if fatal, ok := errors.AsType[*store.FatalError](err); ok {
			f.broken = fatal
			f.member.fail(fmt.Errorf("entry %d: %w", entries[i].Index, fatal))
			continue
		}
		f.member.outcomes.note(entries[i].Command, entries[i].Index, err)
	}
	return results
}

// Snapshot costs nothing: a state never changes, so it is enough to keep it.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.broken != nil {
		return nil, f.broken
	}
	return saved{f.member.Snapshot()}, nil
}

func (f *fsm) Restore(r io.ReadCloser) error {
	if err := errors.Join(f.member.Restore(r), r.Close()); err != nil {
		f.broken = err
		f.member.fail(err)
		return err
	}
	return nil
}

type saved struct{ *store.Snapshot }

func (s saved) Persist(sink raft.SnapshotSink) error {
	if err := s.Save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (saved) Release() {}
