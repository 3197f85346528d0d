// SPDX-License-Identifier: Apache-2.0

package link

import "github.com/prometheus/procfs"

// UDPPortTaken reports whether a program or a VXLAN device has a UDP port of IPv4 in the
// thread's namespace. It binds nothing, so it never keeps a device from being made.
func UDPPortTaken(port uint16) bool {
	thread, err := procfs.NewFS("/proc/thread-self")
	if err != nil {
		return false
	}
	sockets, _ := thread.NetUDP() // without them nothing is known
	for _, s := range sockets {
		if s.LocalPort == uint64(port) {
			return true
		}
	}
	return false
}
