package netconf

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"
)

const (
	// drainDelay is the time between the last new connection to a container and its stop
	// signal: packets that are on their way must reach an open socket.
	drainDelay = 100 * time.Millisecond
	// drainWait is how long it may take to stop new connections, also those of other nodes.
	drainWait = 8 * time.Second
	// readWait is how long a container may take to read the requests that it has received.
	readWait = 2 * time.Second
)

// Drain stops new connections to the container by networks of the swarm and waits for
// those that are on their way. When the managers stop a task, they have all nodes do
// this first; this is for every other stop. It waits no longer when shutdown is closed.
func (nc *Connector) Drain(ctx context.Context, id string, pid int, shutdown <-chan struct{}) {
	at, _ := nc.Networks.Attachment(id)
	if len(at.Overlays) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainWait)
	defer cancel()
	if err := nc.Networks.Withdraw(ctx, id); err != nil {
		// It is stopped all the same.
		nc.Logger.WarnContext(ctx, "a stopping container may still get new connections", "container", id[:12], "err", err)
	}
	awaitRead(func() bool { return hasUnreadRequests(pid) }, shutdown)
}

// awaitRead returns drainDelay after a container has read its requests. A server that stops gracefully finishes those
// that it has read, and drops the others. On a busy machine they can wait for much longer than drainDelay.
func awaitRead(hasUnread func() bool, shutdown <-chan struct{}) {
	for range readWait / drainDelay {
		wasRead := !hasUnread()
		select {
		case <-time.After(drainDelay):
		case <-shutdown:
			return
		}
		if wasRead && !hasUnread() {
			return
		}
	}
}

// hasUnreadRequests reports whether a TCP server in the network namespace of a process has yet to accept a connection,
// or to read from one. The connections that it has opened itself do not count: an idle one may never be read.
//
//nolint:staticcheck // netlink, which procfs recommends instead, would have to enter the namespace
func hasUnreadRequests(pid int) bool {
	const established, listening = 1, 10
	proc, err := procfs.NewFS("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return false // it has ended
	}
	v4, _ := proc.NetTCP()
	v6, _ := proc.NetTCP6() // the kernel may lack IPv6
	sockets := slices.Concat(v4, v6)
	served := map[uint64]bool{}
	for _, s := range sockets {
		if s.St == listening {
			served[s.LocalPort] = true
		}
	}
	for _, s := range sockets {
		isServers := served[s.LocalPort] && (s.St == listening || s.St == established)
		if isServers && s.RxQueue > 0 {
			return true
		}
	}
	return false
}
