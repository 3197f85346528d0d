package volumehost

import (
	"context"
	"errors"
	"sync"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// lane is a kind of work on a volume. Requests that use the same directory must not overlap, but a slow
// backup should not hold up a move. Each kind therefore has its own lock for each volume, whose holder
// can be cancelled. To avoid deadlocks, take several lanes in the order of the constants.
type lane int

const (
	// backingUp is for backups of files. Like standby syncs, they read a view of the mirror.
	backingUp lane = iota
	// mirroring is for snapshots, and whatever else changes the mirror.
	mirroring
	// sending is for syncs that read the home itself.
	sending
	// receiving is for syncs that write this node's copy.
	receiving
	// unpacking is for restores, which write the unpacked backup.
	unpacking
	// dumping and verifying touch no directory of the volume, so they hold up nothing else.
	dumping
	verifying
	// basing is for work on the base of a copy (past.go).
	basing
	// joining is for the join of a past to a copy (past_join.go).
	joining
)

var errSuperseded = errkind.Errorf(errdefs.ErrAborted, "cancelled by another request for the same volume")

type laneKey struct {
	id   string
	lane lane
}

// turn is the request that holds a lane. done is closed when it has released the lane.
type turn struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// lanes lets one request at a time into each lane of each volume.
type lanes struct {
	volumes *volumes.Store

	mu    sync.Mutex
	turns map[laneKey]*turn
}

// run waits until a lane is free, and calls work in it. With preempt it cancels the request that holds
// the lane, and otherwise lets it finish.
func (ls *lanes) run(ctx context.Context, id string, l lane, preempt bool, work func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	key := laneKey{id, l}
	mine := &turn{cancel: cancel, done: make(chan struct{})}
	for ahead := ls.take(key, mine); ahead != nil; ahead = ls.take(key, mine) {
		if preempt {
			ahead.cancel(errSuperseded)
		}
		select {
		case <-ahead.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer ls.free(key, mine)
	err := work(ctx)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return context.Cause(ctx) // it says why, such as errSuperseded or errDiskFull
	}
	return asExhausted(err)
}

// asExhausted gives a lack of room the kind by which the leader knows it.
func asExhausted(err error) error {
	if errors.Is(err, treesync.ErrNoRoom) {
		return errkind.Errorf(errdefs.ErrResourceExhausted, "%w", err)
	}
	return err
}

// busy reports whether a request holds the lane.
func (ls *lanes) busy(id string, l lane) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.turns[laneKey{id, l}] != nil
}

// take gives a free lane to t, or returns the request that has it.
func (ls *lanes) take(key laneKey, t *turn) (ahead *turn) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ahead = ls.turns[key]; ahead == nil {
		ls.turns[key] = t
	}
	return ahead
}

func (ls *lanes) free(key laneKey, t *turn) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.turns, key)
	close(t.done)
}

// alone cancels the work in the concerned lanes, waits for its end, and calls change while it holds them.
func (ls *lanes) alone(ctx context.Context, id string, concerned []lane, change func() error) error {
	if len(concerned) == 0 {
		return change()
	}
	return ls.run(ctx, id, concerned[0], true, func(context.Context) error { return ls.alone(ctx, id, concerned[1:], change) })
}

// cancel cancels the work in a lane, which then fails with why.
func (ls *lanes) cancel(id string, l lane, why error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if t := ls.turns[laneKey{id, l}]; t != nil {
		t.cancel(why)
	}
}

// onHome calls work in a lane with the home that ref names. It looks for the home twice: before the
// wait for the lane, so that a late request of a former leader cancels nothing, and after it, because the
// role may have changed meanwhile.
func (ls *lanes) onHome(ctx context.Context, ref volumerpc.Ref, role volumes.Role, l lane, work func(context.Context, volumes.Held) error) error {
	if _, err := ls.volumes.Find(volumes.Ref(ref), role); err != nil {
		return err
	}
	// The syncs that read the home itself are those of a move, where a new sync replaces the one before.
	// Snapshots wait for each other, and so do backups.
	preempt := l == sending
	return ls.run(ctx, ref.ID, l, preempt, func(ctx context.Context) error {
		home, err := ls.volumes.Find(volumes.Ref(ref), role)
		if err == nil {
			err = ls.mayGiveAway(home)
		}
		if err != nil {
			return err
		}
		return work(ctx, home)
	})
}

// onHomes calls work while it holds a lane of every volume in refs, which are sorted by ID. It takes one lane in each
// recursive call, and collects the volumes' directories in held.
func (ls *lanes) onHomes(ctx context.Context, refs []volumerpc.Ref, l lane, held []volumes.Held, work func(context.Context, []volumes.Held) error) error {
	if len(refs) == 0 {
		return work(ctx, held)
	}
	return ls.onHome(ctx, refs[0], volumes.Home, l, func(ctx context.Context, home volumes.Held) error {
		return ls.onHomes(ctx, refs[1:], l, append(held, home), work)
	})
}

// mayGiveAway refuses to copy, back up or close a home that the leader has not compared with its
// copies. The leader asks for that only if it has not yet noticed that this node has restarted.
func (ls *lanes) mayGiveAway(home volumes.Held) error {
	if home.Role == volumes.Home && !ls.volumes.Confirmed(home) {
		return errkind.Errorf(volumerpc.ErrUnconfirmed, "the leader has not yet confirmed that no other node has newer data of volume %s", home.Name)
	}
	return nil
}
