// SPDX-License-Identifier: Apache-2.0

package link

import (
	"fmt"
	"os"
	"strings"
)

// UDPPortTaken reports whether a program or a VXLAN device has a UDP port of IPv4 in the
// thread's namespace. It binds nothing, so it never keeps a device from being made.
func UDPPortTaken(port uint16) bool {
	table, _ := os.ReadFile("/proc/thread-self/net/udp") // without it nothing is known
	suffix := fmt.Sprintf(":%04X", port)
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 1 && strings.HasSuffix(f[1], suffix) {
			return true
		}
	}
	return false
}
