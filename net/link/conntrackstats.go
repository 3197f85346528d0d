// SPDX-License-Identifier: Apache-2.0

package link

import (
	"encoding/binary"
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
	global, globalErr := conntrackCounters(ctGetStats, unix.NLM_F_ACK)
	cpus, cpusErr := conntrackCounters(ctGetStatsCPU, unix.NLM_F_DUMP)
	if err := errors.Join(globalErr, cpusErr); err != nil {
		return ConntrackStats{}, fmt.Errorf("read statistics of connection tracking: %w", err)
	}
	return ConntrackStats{global[ctGlobalEntries], global[ctGlobalMaxEntries], cpus[ctStatsDrop] + cpus[ctStatsEarlyDrop]}, nil
}

// conntrackCounters returns the sum of each attribute over the replies to a request.
func conntrackCounters(request, flags int) (map[uint16]uint64, error) {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|request, flags)
	req.AddData(&nl.Nfgenmsg{Version: unix.NFNETLINK_V0})
	replies, err := req.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil {
		return nil, err
	}
	sums := map[uint16]uint64{}
	for _, reply := range replies {
		attrs, err := nl.ParseRouteAttr(reply[nl.SizeofNfgenmsg:])
		if err != nil {
			return nil, err
		}
		for _, a := range attrs {
			if len(a.Value) == 4 {
				sums[a.Attr.Type&nl.NLA_TYPE_MASK] += uint64(binary.BigEndian.Uint32(a.Value))
			}
		}
	}
	return sums, nil
}
