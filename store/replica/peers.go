package replica

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// peers wraps the transport for Raft. It records the responses of the other
// members, which Raft does not expose, and can be cut off.
type peers struct {
	raft.Transport
	id   string // of this member
	self raft.ServerAddress
	cut  atomic.Int32 // number of reasons to be cut off; 0 means connected
	// installs holds a token while a snapshot is sent, so that it is one at a
	// time.
	installs chan struct{}
	inbox    chan raft.RPC // requests for Raft; see receive
	// committed returns the index up to which this member knows the log as
	// committed.
	committed func() uint64
	// superseded reports whether the log has a configuration after an index.
	superseded func(index uint64) bool
	// voted takes the time that another member needed to answer a request for its vote.
	voted   func(time.Duration)
	notices *commitNotices
	// awaitPresent waits for a member to which entries could not be sent.
	awaitPresent func(id raft.ServerID, term uint64)
	// beat passes a heartbeat to Raft, by direct if that is safe.
	beat func(rpc raft.RPC, direct func(raft.RPC))

	mu   sync.Mutex
	seen map[raft.ServerID]peer // guarded by mu
}

// peer is what is recorded of another member.
type peer struct {
	last  time.Time
	term  uint64 // of this member's leadership when the response came
	match uint64
	// installing is set while a snapshot is sent to the member.
	installing bool
}

func newPeers(t raft.Transport, id, nodeID string, committed func() uint64) *peers {
	return &peers{Transport: t, committed: committed, id: id, self: raft.ServerAddress(nodeID), installs: make(chan struct{}, 1), inbox: make(chan raft.RPC), seen: map[raft.ServerID]peer{}}
}

func (p *peers) get(id raft.ServerID) (peer, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, ok := p.seen[id]
	return s, ok
}

// note records a response. A match counts for one term only: the member may have
// lost its log since.
func (p *peers) note(id raft.ServerID, term, match uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.seen[id]
	if s.term != term {
		s = peer{term: term, installing: s.installing}
	}
	s.last, s.match = time.Now(), max(s.match, match)
	p.seen[id] = s
}

func (p *peers) installing(id raft.ServerID, now bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.seen[id]
	s.installing = now
	p.seen[id] = s
}

// forget clears the records at the beginning of a leadership.
func (p *peers) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.seen)
}

// LocalAddr implements raft.Transport. An address is a node ID.
func (p *peers) LocalAddr() raft.ServerAddress { return p.self }

// Consumer implements raft.Transport.
func (p *peers) Consumer() <-chan raft.RPC { return p.inbox }

// AppendEntriesPipeline implements raft.Transport. Pipelining is off: a follower
// that failed a few times might never get another entry through a pipeline.
func (p *peers) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries implements raft.Transport.
func (p *peers) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if p.cut.Load() > 0 {
		return raft.ErrTransportShutdown
	}
	entries, err := p.settled(id, firstBatch(args.Entries))
	if err != nil {
		return err
	}
	args.Entries = entries // Raft continues after the last of these
	sent := *args
	*addressee(&sent) = []byte(id)
	if err := p.Transport.AppendEntries(id, to, &sent, resp); err != nil {
		if !isHeartbeat(args) {
			p.awaitPresent(id, args.Term)
		}
		return err
	}
	var match uint64
	if resp.Success { // 0 for a heartbeat, which has no entries
		match = args.PrevLogEntry + uint64(len(args.Entries))
		p.notices.acknowledged(id, to, sent)
	}
	p.note(id, args.Term, match)
	return nil
}

// maxAppend limits the entries of one request in bytes, unless it is a single
// entry. A request that does not arrive before the transport's timeout is
// repeated unchanged.
const maxAppend = 4 << 20

// firstBatch returns the first entries, as many as go into one request.
func firstBatch(entries []*raft.Log) []*raft.Log {
	size := 0
	for i, e := range entries {
		if size += len(e.Data); size > maxAppend && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

// RequestVote implements raft.Transport.
func (p *peers) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	sent := *args
	*addressee(&sent) = []byte(id)
	began := time.Now()
	err := p.retryVote(func() error { return p.Transport.RequestVote(id, to, &sent, resp) })
	if err == nil {
		p.voted(time.Since(began))
	}
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (p *peers) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	t, ok := p.Transport.(raft.WithPreVote)
	if !ok {
		return raft.ErrTransportShutdown
	}
	return p.retryVote(func() error { return t.RequestPreVote(id, to, args, resp) })
}

// soon is the limit for a request that fails at once.
const soon = 100 * time.Millisecond

// retryVote repeats a request for a vote that fails at once, as it does on every
// pooled connection after the voter has restarted. Raft takes a failure for a
// refusal, and would only ask again after one or two election timeouts.
func (p *peers) retryVote(call func() error) error {
	began := time.Now()
	for kept := pool; ; kept-- {
		if p.cut.Load() > 0 {
			return raft.ErrTransportShutdown
		}
		if err := call(); err == nil || kept == 0 || time.Since(began) > soon {
			return err
		}
	}
}

// InstallSnapshot implements raft.Transport.
func (p *peers) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if p.cut.Load() > 0 {
		return raft.ErrTransportShutdown
	}
	p.installs <- struct{}{} // each request has a deadline
	defer func() { <-p.installs }()
	p.installing(id, true)
	defer p.installing(id, false)
	sent := *args
	*addressee(&sent) = []byte(id)
	if err := p.Transport.InstallSnapshot(id, to, &sent, resp, data); err != nil {
		return err
	}
	var match uint64
	if resp.Success {
		match = args.LastLogIndex
	}
	p.note(id, args.Term, match)
	return nil
}

// Close implements raft.WithClose.
func (p *peers) Close() error {
	p.cut.Add(1)
	if t, ok := p.Transport.(raft.WithClose); ok {
		return t.Close()
	}
	return nil
}
