package netconf

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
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

// HasUnsentData reports whether a TCP socket in the network namespace at a path has data that its peer has yet to
// acknowledge. A peer that has stopped acknowledging does not count: it may have been removed at the same time.
func HasUnsentData(within func(path string, f func() error) error, namespace string) (has bool) {
	_ = within(namespace, func() error { // a namespace that is gone sends nothing
		v4, _ := os.ReadFile("/proc/thread-self/net/tcp")
		v6, _ := os.ReadFile("/proc/thread-self/net/tcp6") // the kernel may lack IPv6
		has = listsUnsentData(string(v4) + string(v6))
		return nil
	})
	return has
}

// listsUnsentData reads the kernel's tables of TCP sockets. Package procfs leaves out their retransmissions.
func listsUnsentData(tables string) bool {
	const queuesColumn, retransmissionsColumn = 4, 6
	const givenUp = 4 // retransmissions in a row, which take at least three seconds
	for line := range strings.Lines(tables) {
		columns := strings.Fields(line)
		if len(columns) <= retransmissionsColumn {
			continue
		}
		sendQueue, _, _ := strings.Cut(columns[queuesColumn], ":")
		unsent, _ := strconv.ParseUint(sendQueue, 16, 64) // 0 in the heading
		retransmissions, _ := strconv.ParseUint(columns[retransmissionsColumn], 16, 64)
		if unsent > 1 && retransmissions < givenUp { // the FIN counts as one byte
			return true
		}
	}
	return false
}
