package replica

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Raft handles a heartbeat in the transport's goroutine, so that it waits for no disk. But a
// heartbeat of a later term also stores that term, while Raft's own goroutine may be storing a
// still later one. On a slow disk the earlier term can then be written last. The member would
// vote in it, forget its vote of the later term, and vote there again: two leaders in one term.
// So only a heartbeat that changes no term goes that way. The others wait in the inbox.

// termGuard keeps heartbeats and changes of the term apart.
type termGuard struct {
	mu     sync.RWMutex // read-locked while Raft handles a heartbeat outside its own goroutine
	newest uint64       // the last term that Raft began to store; guarded by mu
}

// storing records that Raft is about to store a term.
func (g *termGuard) storing(term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.newest = term
}

// heartbeat passes a heartbeat to Raft.
func (m *Member) heartbeat(rpc raft.RPC, direct func(raft.RPC)) {
	if !m.directly(rpc, direct) {
		rpc.RespChan <- m.deliver(rpc)
	}
}

// directly calls direct if Raft would store no term for a heartbeat, and reports whether it did.
func (m *Member) directly(rpc raft.RPC, direct func(raft.RPC)) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !m.running() {
		return false
	}
	m.terms.mu.RLock()
	defer m.terms.mu.RUnlock()
	if term := m.raft.CurrentTerm(); req.Term > term || req.Term == term && m.terms.newest > term {
		return false
	}
	direct(rpc)
	return true
}

// SetHeartbeatHandler implements raft.Transport.
func (p *peers) SetHeartbeatHandler(handle func(raft.RPC)) {
	if handle == nil {
		p.Transport.SetHeartbeatHandler(nil)
		return
	}
	p.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !refuseAnother(p.id, rpc) {
			p.beat(rpc, handle)
		}
	})
}
