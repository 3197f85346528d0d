package hello

import (
	"net"
	"net/http"
	"sync"
	"time"

	"skep/store/pace"
)

const (
	// keepAliveTimeout is how long keep-alive connections are still served after
	// the shutdown began.
	keepAliveTimeout = time.Second
	// quietTime is how long no connection may have opened or closed before the
	// server stops: new ones may still be on the way from nodes that do not know
	// of the shutdown yet.
	quietTime = 50 * time.Millisecond
)

// clientConns counts the open connections with HTTP clients, including undecided
// ones.
//
// A keep-alive connection cannot be closed between two requests, because the next
// one may be on its way. So the next reply on each connection says that it was
// the last one, and then the connection is closed. A client without a request
// within [keepAliveTimeout] must expect the connection to be closed at any time.
type clientConns struct {
	mu      sync.Mutex
	open    int
	changed chan struct{} // signals a change of open; size 1
}

func newClientConns() *clientConns { return &clientConns{changed: make(chan struct{}, 1)} }

// add counts a connection that opens (1) or closes (-1).
func (v *clientConns) add(n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open += n
	pace.Signal(v.changed)
}

// count is for [http.Server.ConnState]. New connections are counted before.
func (v *clientConns) count(_ net.Conn, s http.ConnState) {
	if s == http.StateClosed || s == http.StateHijacked {
		v.add(-1)
	}
}

func (v *clientConns) none() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.open == 0
}

// wait returns when all connections are closed and no new one opens, or after
// the timeout.
func (v *clientConns) wait(timeout time.Duration) {
	enough := time.NewTimer(timeout)
	defer enough.Stop()
	quiet := time.NewTimer(quietTime)
	defer quiet.Stop()
	for {
		select {
		case <-v.changed:
			quiet.Reset(quietTime)
		case <-quiet.C:
			if v.none() {
				return
			}
		case <-enough.C:
			return
		}
	}
}
