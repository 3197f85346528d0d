// Package lease keeps two nodes from running the tasks of one volume at the same time.
//
// A volume's home node runs its tasks, and its standby is a node with a copy that can take over. A home node that is
// cut off from the network cannot be told to stop, so it runs the tasks only until a deadline, which the containers'
// shims enforce. It extends that deadline by sending renewal requests, called questions in the code. The leader and the
// standby each reply with a promise not to take over for [Length], and one promise is enough. The leader promotes the
// standby when neither has made a promise for [Wait]. DESIGN.md shows why that is safe.
//
// A term is one period of a lease, with its own key. The node's process only writes the [Terms] into a [Dir]. A
// separate process, the keeper, sends the requests and the standby's promises ([Warden]), so the lease is renewed even
// while the node's process is stopped, locked or being replaced. The leader promises through a [Grantor].
package lease

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// Length is how long a promise holds, from when the home asked for it.
	Length = 20 * time.Second
	// Wait is how long after the last promise a lease is taken to be over. The difference is for clocks
	// that run at different rates, and for the time that a shim needs to wake up.
	Wait = Length + 5*time.Second
	// Interval is the time between two questions of a home.
	Interval = time.Second
)

// Boottime returns the time since the machine started. It includes the time for which the machine was
// suspended, and nobody can set it.
func Boottime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // every kernel has that clock
	return time.Duration(t.Nano())
}
