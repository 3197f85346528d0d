package tasks

import (
	"context"
	"slices"
	"time"

	"skep/store/pace"
)

// Many servers end at their stop signal without finishing their requests. By the time a task is stopped, the proxies
// have closed their idle connections to it, so each connection that is left has a request.

const (
	// requestGrace is how long the stop signal waits for them. It is short, because a websocket never ends by itself,
	// and the task's successor may be waiting for its volume.
	requestGrace = 5 * time.Second
	drainPoll    = 50 * time.Millisecond
)

// awaitRequests returns when the network namespace of a process has no connection to one of ports, or after limit.
func awaitRequests(ctx context.Context, pid int, ports []uint16, limit time.Duration) error {
	for end := time.Now().Add(limit); len(ports) > 0 && hasRequest(pid, ports) && time.Now().Before(end); {
		if err := pace.Pause(ctx, drainPoll); err != nil {
			return err
		}
	}
	return nil
}

func hasRequest(pid int, ports []uint16) bool {
	tcp, _, _ := socketTables(pid)
	for _, s := range tcp {
		isOwn := s.RemAddr.Equal(s.LocalAddr) // a health check, or a probe of the node
		if s.St == tcpEstablished && !isOwn && slices.Contains(ports, uint16(s.LocalPort)) {
			return true
		}
	}
	return false
}
