// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// From linux/netfilter/nfnetlink_conntrack.h.
const (
	ctGetStatsCPU    = 4
	ctStatsDrop      = 10
	ctStatsEarlyDrop = 11

	ctGetStats         = 5
	ctGlobalEntries    = 1
	ctGlobalMaxEntries = 2
)

// ConntrackStats is the state of connection tracking in a namespace. Dropped counts
// connections that got no entry, or lost it because the table was full.
type ConntrackStats struct{ Entries, Limit, Dropped uint64 }

// ReadConntrackStats reads them in the namespace of the calling thread.
func ReadConntrackStats() (ConntrackStats, error) {
	global, globalErr := conntrackCounters(nil, ctGetStats, unix.NLM_F_ACK)
	cpus, cpusErr := conntrackCounters(nil, ctGetStatsCPU, unix.NLM_F_DUMP)
	if err := errors.Join(globalErr, cpusErr); err != nil {
		return ConntrackStats{}, fmt.Errorf("read statistics of connection tracking: %w", err)
	}
	return ConntrackStats{global.sum(ctGlobalEntries), global.sum(ctGlobalMaxEntries), cpus.sum(ctStatsDrop) + cpus.sum(ctStatsEarlyDrop)}, nil
}

// counters are the replies to a request for statistics: one, or one for each processor.
type counters [][]byte

func conntrackCounters(sockets map[int]*nl.SocketHandle, kind, flags int) (counters, error) {
	return conntrackRequest(sockets, kind, flags, unix.AF_UNSPEC).Execute(unix.NETLINK_NETFILTER, 0)
}

func (c counters) sum(kind uint16) (n uint64) {
	for _, reply := range c {
		n += attributes(reply[nl.SizeofNfgenmsg:]).number(kind)
	}
	return n
}
