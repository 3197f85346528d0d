package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Raft does not handle repeated requests correctly, and a leader repeats a request
// after each lost reply:
//
//   - It installs a snapshot over a newer state and deletes the whole log, including
//     acknowledged entries.
//   - It refuses entries whose predecessor is the end of its snapshot.
//   - It still counts entries that it deleted for a snapshot.
//
// So requests go through the inbox, which passes on only what this member lacks.
// That is correct by a rule of the algorithm: what a member has applied is
// committed, and what is committed is in the log of every later leader.

// receive passes the requests of other members to Raft, one after another, until
// the member ends.
func (m *Member) receive() {
	in := m.peers.Transport.Consumer()
	for {
		select {
		case rpc := <-in:
			m.handle(rpc)
		case <-m.over:
			return
		}
	}
}

func (m *Member) handle(rpc raft.RPC) {
	if refuseAnother(m.cfg.ID, rpc) {
		return
	}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		rpc.RespChan <- m.deliver(raft.RPC{Command: lacking(req, m.raft.AppliedIndex())})
	case *raft.InstallSnapshotRequest:
		rpc.RespChan <- m.install(rpc, req)
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		rpc.RespChan <- m.deliver(raft.RPC{Command: fromVoter(req, m.configuration())})
	default:
		rpc.RespChan <- m.deliver(rpc)
	}
}

// deliver passes a request to Raft and returns the response.
func (m *Member) deliver(rpc raft.RPC) raft.RPCResponse {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	select {
	case m.peers.inbox <- rpc:
	case <-m.over:
		return raft.RPCResponse{Error: raft.ErrRaftShutdown}
	}
	select {
	case a := <-answer:
		return a
	case <-m.over:
		return raft.RPCResponse{Error: raft.ErrRaftShutdown}
	}
}

// lacking returns a request without the entries that this member has applied. It
// copies the request, which may still be the sender's.
func lacking(req *raft.AppendEntriesRequest, applied uint64) *raft.AppendEntriesRequest {
	left := *req
	end := req.PrevLogEntry
	if n := len(req.Entries); n > 0 {
		end = req.Entries[n-1].Index
	}
	// Raft applies its log up to this index, even entries after the last one that it
	// has compared with the leader's.
	left.LeaderCommitIndex = min(req.LeaderCommitIndex, max(end, applied))
	if req.PrevLogEntry > applied {
		return &left
	}
	left.PrevLogEntry, left.PrevLogTerm = 0, 0 // no need to compare
	for len(left.Entries) > 0 && left.Entries[0].Index <= applied {
		left.Entries = left.Entries[1:]
	}
	return &left
}

// install passes a snapshot to Raft, unless this member has everything in it.
func (m *Member) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) raft.RPCResponse {
	select {
	case m.saving <- struct{}{}:
		defer func() { <-m.saving }()
	case <-m.over:
		return raft.RPCResponse{Error: raft.ErrRaftShutdown}
	}
	term := m.raft.CurrentTerm()
	if req.Term < term {
		return m.deliver(rpc) // Raft refuses the old term
	}
	has, err := false, errNotFollowing
	if req.Term == term && m.raft.State() == raft.Follower {
		has, err = m.has(req)
	}
	if err == nil && !has {
		return m.deliver(rpc)
	}
	_, copyErr := io.Copy(io.Discard, rpc.Reader) // or the rest would be taken for the next request
	return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: term, Success: has}, Error: errors.Join(err, copyErr)}
}

// errNotFollowing refuses a snapshot until a heartbeat of its sender has arrived.
// Only while this member follows that leader does everything that it applies come
// through the inbox.
var errNotFollowing = errors.New("install snapshot: not yet following this leader")

// has reports whether everything in a snapshot is applied here or is in the log.
// It deletes entries of the log that conflict with the snapshot's end.
func (m *Member) has(req *raft.InstallSnapshotRequest) (bool, error) {
	if req.LastLogIndex <= m.raft.AppliedIndex() {
		return true, nil
	}
	var last raft.Log
	err := m.stores.Log.GetLog(req.LastLogIndex, &last)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("compare log with snapshot: %w", err)
	case last.Term == req.LastLogTerm: // then all entries before it are the leader's, too
		return true, nil
	}
	return false, m.cut(req)
}

// cut deletes the log from a snapshot's last entry on: these entries are from a
// former leader and were not committed. Raft must know of the deletion, but
// deletes entries only when others replace them. So it gets replacements that are
// not stored. The last of them is the entry with which the log is to end.
func (m *Member) cut(req *raft.InstallSnapshotRequest) error {
	var end raft.Log // stays empty if nothing is left of the log
	err := m.stores.Log.GetLog(req.LastLogIndex-1, &end)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("find end of log: %w", err)
	}
	other := &raft.Log{Index: req.LastLogIndex, Term: req.LastLogTerm, Type: raft.LogNoop}
	m.unstored.Store(other)
	a := m.deliver(raft.RPC{Command: &raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term,
		Entries: []*raft.Log{other, {Index: end.Index, Term: end.Term, Type: raft.LogNoop}},
	}})
	if a.Error != nil {
		return a.Error
	}
	if r, ok := a.Response.(*raft.AppendEntriesResponse); !ok || !r.Success {
		return errors.New("truncate raft log: refused")
	}
	return nil
}

// settleLog makes the log and the snapshots consistent after a crash. The member
// may have been about to delete the log, because an installed snapshot goes
// further or conflicts with it.
func settleLog(s Stores) error {
	metas, err := s.Snapshots.List()
	if err != nil {
		return err
	}
	first, err := s.Log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.Log.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	var end raft.SnapshotMeta
	if len(metas) > 0 {
		end = *metas[0]
	}
	switch {
	case first > end.Index+1:
		return fmt.Errorf("%w: it begins at %d, and the newest snapshot ends at %d", ErrDamaged, first, end.Index)
	case first == end.Index+1:
		return nil
	case last < end.Index:
		return s.Log.DeleteRange(first, last)
	}
	var e raft.Log
	if err := s.Log.GetLog(end.Index, &e); err != nil || e.Term == end.Term {
		return err
	}
	// In two steps, so that a crash leaves no gap.
	if err := s.Log.DeleteRange(end.Index, last); err != nil {
		return err
	}
	return s.Log.DeleteRange(first, end.Index-1)
}
