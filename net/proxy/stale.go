package proxy

import (
	"errors"
	"sync/atomic"
	"syscall"
)

// staleness finds out that tasks have moved while the node's process is away. Neither the proxy nor the kernel learns
// where they are now, so all that the proxy can do is to make balancers send the visitors to other nodes.
type staleness struct {
	nodeAway atomic.Bool
	// found is set once a task has turned out to be gone.
	found atomic.Bool
}

// NodeLeft tells the server that it learns of no changes until the next [Server.Set].
func (s *Server) NodeLeft() { s.stale.nodeAway.Store(true) }

func (s *staleness) reset() {
	s.nodeAway.Store(false)
	s.found.Store(false)
}

// explains reports whether a request has failed because its tasks are gone. One that refuses connections is still there.
func (s *staleness) explains(err error) bool {
	return s.nodeAway.Load() && errors.As(err, new(unsentError)) && !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, errHandshake)
}
