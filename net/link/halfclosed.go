// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// HalfClosedTimeout is how long a TCP connection may be silent after one end has closed
// its direction. It is far below the five days of an open connection: an end that
// vanishes instead of closing its direction leaves an entry for this time.
const HalfClosedTimeout = time.Hour

// KeepHalfClosed makes connection tracking in the thread's namespace remember half-closed
// connections for [HalfClosedTimeout]. It changes only the kernel's default, so a
// container's own setting stays.
//
// Such a connection is in CLOSE_WAIT, whichever end closed. FIN_WAIT ends with the
// acknowledgement of the first FIN, and a connection that both ends closed is in
// TIME_WAIT. These two keep their timeouts.
func KeepHalfClosed() error {
	const name, kernelDefault = "net/netfilter/nf_conntrack_tcp_timeout_close_wait", "60"
	have, err := os.ReadFile("/proc/sys/" + name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil // the kernel tracks no connections
	case err != nil:
		return fmt.Errorf("read sysctl: %w", err)
	case strings.TrimSpace(string(have)) != kernelDefault:
		return nil
	}
	return Sysctl(name, strconv.Itoa(int(HalfClosedTimeout.Seconds())))
}
