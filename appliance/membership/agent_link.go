package membership

import (
	"net"
	"net/netip"
	"sync"
)

// agentLink has the connection of the agent's session, so that others can end it.
type agentLink struct {
	mu   sync.Mutex
	conn net.Conn // nil if there is none
	to   string   // the manager at the other end of conn
}

func (l *agentLink) set(conn net.Conn, to string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn, l.to = conn, to
}

// follow closes a session with a manager other than the leader, if that is known.
func (l *agentLink) follow(leader func() string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := leader(); now != "" && now != l.to && l.conn != nil {
		_ = l.conn.Close()
		l.conn = nil
	}
}

// end closes the session with a manager, and reports whether there was one.
func (l *agentLink) end(manager string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil || l.to != manager {
		return false
	}
	_ = l.conn.Close()
	l.conn = nil
	return true
}

// remoteOf returns the address at which the session reaches a manager. It is invalid if there is none with that one.
func (l *agentLink) remoteOf(manager string) netip.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil || l.to != manager {
		return netip.Addr{}
	}
	return ipOf(l.conn.RemoteAddr().String())
}

// reconnect closes the agent's session, which begins another with the current certificate.
func (l *agentLink) reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		_ = l.conn.Close()
		l.conn = nil
	}
}
