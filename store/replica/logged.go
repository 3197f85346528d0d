package replica

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"skep/store"
)

// Position is the end of a member's log.
type Position struct{ Term, Index uint64 }

// Before reports whether a log that ends at p is less up to date than one that ends at other, by Raft's rule for votes.
func (p Position) Before(other Position) bool {
	return p.Term < other.Term || p.Term == other.Term && p.Index < other.Index
}

var errNotRunning = errors.New("the Raft member is not running")

// Position returns the end of this member's log. It needs no leader.
func (m *Member) Position() (Position, error) {
	if !m.enter() {
		return Position{}, errNotRunning
	}
	defer m.calls.Done()
	return m.position()
}

func (m *Member) position() (end Position, err error) {
	if !m.running() {
		return end, errNotRunning
	}
	var last raft.Log
	if err = m.stores.Log.GetLog(m.raft.LastIndex(), &last); !errors.Is(err, raft.ErrLogNotFound) {
		return Position{Term: last.Term, Index: last.Index}, err
	}
	snapshots, err := m.stores.Snapshots.List() // one of them covers the whole log, or the member is new
	if len(snapshots) > 0 {
		end = Position{Term: snapshots[0].Term, Index: snapshots[0].Index}
	}
	return end, err
}

// loggedState caches the result of [Member.Logged].
type loggedState struct {
	mu    sync.Mutex
	end   Position
	state *store.Snapshot
}

// Logged returns the state with every entry of this member's log, committed or not. After a restart, Snapshot is
// missing all entries since the last saved snapshot until there is a leader. Logged is for what is needed to elect one.
func (m *Member) Logged() (*store.Snapshot, error) {
	if !m.enter() {
		return nil, errNotRunning
	}
	defer m.calls.Done()
	end, err := m.position()
	if err != nil {
		return nil, err
	}
	m.logged.mu.Lock()
	defer m.logged.mu.Unlock()
	if m.logged.state == nil || m.logged.end != end {
		state, err := m.applyRest(m.Snapshot(), end.Index)
		if err != nil {
			return nil, fmt.Errorf("read Raft log: %w", err)
		}
		m.logged.state, m.logged.end = state, end
	}
	return m.logged.state, nil
}

// applyRest returns a copy of the state with the entries that follow it, up to last.
func (m *Member) applyRest(state *store.Snapshot, last uint64) (*store.Snapshot, error) {
	first, err := m.stores.Log.FirstIndex()
	if err != nil || first == 0 {
		return state, err
	}
	fork := store.Fork(state)
	for index := max(first, state.Index+1); index <= last; index++ {
		var entry raft.Log
		if err := m.stores.Log.GetLog(index, &entry); err != nil {
			return nil, err
		}
		if entry.Type == raft.LogCommand {
			_ = fork.Apply(index, entry.Data) // a command that the group refuses is refused here too
		}
	}
	return fork.Snapshot(), nil
}
