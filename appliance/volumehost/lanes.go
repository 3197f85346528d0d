package volumehost

import (
	"context"
	"errors"
	"sync"

	"github.com/containerd/errdefs"

	"skep/exec/treesync"
	"skep/store/errkind"
)

// lane is a kind of work on a volume. Whoever takes several takes them in this order.
type lane int

const (
	// mirroring is for backups and standby rounds, which share the mirror.
	mirroring lane = iota
	// sending is for rounds that read the home itself.
	sending
	receiving
	unpacking
	// dumping and verifying touch no directory of the volume, so they hold up nothing else.
	dumping
	verifying
)

var errSuperseded = errkind.Errorf(errdefs.ErrAborted, "another request for the volume has taken its place")

type laneKey struct {
	id   string
	lane lane
}

// turn is a request that has a lane.
type turn struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// lanes lets one request at a time into each lane of each volume.
type lanes struct {
	mu    sync.Mutex
	turns map[laneKey]*turn
}

// run calls work in a lane. With push it cancels the requests that are ahead.
func (ls *lanes) run(ctx context.Context, id string, l lane, push bool, work func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	key, mine := laneKey{id, l}, &turn{cancel: cancel, done: make(chan struct{})}
	for ahead := ls.take(key, mine); ahead != nil; ahead = ls.take(key, mine) {
		if push {
			ahead.cancel(errSuperseded)
		}
		select {
		case <-ahead.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer ls.free(key, mine)
	switch err := work(ctx); {
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, treesync.ErrNoRoom):
		return errkind.Errorf(errdefs.ErrResourceExhausted, "%w", err)
	default:
		return err
	}
}

// take gives a free lane to t, or returns the request that has it.
func (ls *lanes) take(key laneKey, t *turn) (ahead *turn) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.turns == nil {
		ls.turns = map[laneKey]*turn{}
	}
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

// alone calls change once the work in some lanes is cancelled and has ended.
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
