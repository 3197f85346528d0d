package leasekeeper

import (
	"context"
	"errors"
	"time"

	"skep/net/gossip"
	"skep/net/lease"
	"skep/net/link"
)

// While Skep is stopped, its containers go on writing and no copy is made. If the machine is then powered off, no
// process is left to announce that while the network is still up, and the leader would take it for a crash and fail
// over to an old copy. So the announcement is made in advance: a stop counts as the beginning of a shutdown, after
// which only a copy with every write may take over. When the node starts again, the leader begins a new term of the
// lease, and that cancels the announcement.

const (
	// stopNotices is how often the notice is sent before the process exits, and stopNoticeGap the time in between. A
	// keeper that stays repeats it every second, but the network may be down before its first repetition.
	stopNotices   = 3
	stopNoticeGap = 50 * time.Millisecond
)

// AnnounceStop tells the leader and the standbys that Skep is being stopped on purpose. It does nothing unless the
// node is the home of a volume with a lease.
func AnnounceStop(ctx context.Context, runDir string) error {
	leases := lease.In(runDir)
	noted, err := noteStop(leases)
	if !noted {
		return err
	}
	for range stopNotices {
		sending, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopNoticeGap)
		_ = lease.NewWarden(leases).Run(sending, gossip.Port, link.TunnelIn(runDir)) // it sends at once, and ends only with an error
		cancel()
	}
	return err
}

// noteStop records a shutdown in the leases of the node's homes, and reports whether it has any. The leases for which
// the node is the standby stay as they are, because its keeper goes on renewing them.
func noteStop(leases lease.Dir) (hasHome bool, err error) {
	for _, s := range leases.States() {
		isHome := len(s.Ask) > 0
		hasHome = hasHome || isHome
		// A shutdown that is under way may have recorded when the writers stopped, and that must stay.
		if isHome && !s.Notice.Shutdown {
			err = errors.Join(err, leases.NoteStopped(s.Volume, 0))
		}
	}
	return hasHome, err
}
