package volumehost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"skep/appliance/status"
	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
	"skep/net/gossip"
	"skep/net/lease"
	"skep/store/object"
	"skep/store/pace"
)

// A volume that can fail over has a lease (net/lease). Its home, the node that runs its tasks, asks the leader and a
// standby node for renewals, called promises, and kills the tasks if it gets none. The leader can then safely start
// them on the standby. The node's keeper, a second process that outlives this one, exchanges those messages.
//
// This file has the requests by which the leader prepares a node for a failover.

// firstPromise is how long a home waits for the leader's first promise.
const firstPromise = 5 * lease.Interval

// leases has the node's part in the leases of volumes, and tells them how far a shutdown has come.
type leases struct {
	volumes     *volumes.Store
	dir         lease.Dir
	needsKeeper func()
	fence       func(ctx context.Context, volume string) error

	leasing  sync.Mutex
	shutdown atomic.Pointer[shutdown]
}

// SetLease implements [volumerpc.Node]. It stores or ends this node's part in a lease. On the home it returns only
// when the lease is enforced, because the leader relies on that for a failover.
func (l *leases) SetLease(ctx context.Context, c volumerpc.LeaseChange) error {
	err := l.replaceLease(c)
	if err != nil || c.Terms == nil {
		return err
	}
	l.needsKeeper()
	// Only the home has addresses to ask. A standby just answers, so it is done.
	if onStandby := len(c.Terms.Ask) == 0; onStandby {
		return nil
	}
	if err = l.awaitPromise(ctx, c.ID); err != nil {
		return err
	}
	// The lease has a deadline now. Wait until every container that writes to the volume watches it.
	if err = l.fence(ctx, c.Name); err != nil {
		return err
	}
	return l.dir.NoteEnforced(c.ID, lease.TermOf(c.Terms.Key))
}

func (l *leases) replaceLease(c volumerpc.LeaseChange) error {
	l.leasing.Lock()
	defer l.leasing.Unlock()
	if newTerm := c.Terms != nil && lease.TermOf(c.Terms.Key) != c.Was; newTerm && l.ShutsDown() {
		return errors.New("its machine is shutting down") // which the new term would not know
	}
	return l.dir.Replace(c.ID, c.Was, c.Terms)
}

// leaseStates returns the node's leases for its inventory. It also tells the keeper which directories to watch, so that
// this holds for a term that began before this process did, too.
func (l *leases) leaseStates() []lease.State {
	l.leasing.Lock()
	defer l.leasing.Unlock()
	all := l.dir.States()
	for _, s := range all {
		home, ok := l.volumes.Slot(s.Volume, volumes.Home)
		isLeasedHome := ok && s.Begun
		if isLeasedHome && l.dir.Data(s.Volume) != home.Data {
			_ = l.dir.NoteData(s.Volume, home.Data) // the next inventory tries again
		}
	}
	return all
}

// awaitPromise waits until the keeper has written the first deadline of a lease.
func (l *leases) awaitPromise(ctx context.Context, id string) error {
	limited, cancel := context.WithTimeout(ctx, firstPromise)
	defer cancel()
	for !l.dir.State(id).Begun {
		if pace.Pause(limited, 50*time.Millisecond) != nil {
			return fmt.Errorf("the leader or the standby does not respond to this node's failover lease requests on UDP port %d", gossip.Port)
		}
	}
	return nil
}

// Fetch implements [volumerpc.Node]. It pulls an image, so that the volume's tasks could start here at once.
func (h *Host) Fetch(ctx context.Context, rev *object.Revision) error {
	if rev == nil {
		return errors.New("the request names no image")
	}
	return h.pull(ctx, rev)
}

// Stat implements [volumerpc.Node].
func (h *Host) Stat(ctx context.Context, source string) volumerpc.PathKind {
	if h.stat == nil {
		return ""
	}
	return h.stat(ctx, source)
}

// PathKind says what a bind mount of source would get. resolve returns the path that is mounted in its place. The result is
// empty if that takes too long.
func PathKind(ctx context.Context, p *status.HostPaths, source string, resolve func(string) string) volumerpc.PathKind {
	return status.Look(ctx, p, "kind of "+source, func() volumerpc.PathKind {
		switch info, err := os.Stat(resolve(source)); {
		case err != nil:
			return volumerpc.PathMissing
		case info.IsDir():
			return volumerpc.PathDirectory
		}
		return volumerpc.PathFile
	})
}
