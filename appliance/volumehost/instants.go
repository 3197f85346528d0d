package volumehost

import (
	"context"
	"maps"
	"sync"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// nextSync is how long after a sync the other snapshots of its instant wait for theirs.
const nextSync = time.Minute

// snapshot is what a sync sends of a home.
type snapshot struct {
	home volumes.Held
	note note
	// view is nil if nothing writes to the home any more, and the sync reads that.
	view *treesync.View
}

// use calls send, and then closes the snapshot.
func (s *snapshot) use(ctx context.Context, send func(context.Context) error) error {
	if s.view == nil {
		return send(ctx)
	}
	return s.view.Use(ctx, send)
}

func (s *snapshot) intact() bool { return s.view == nil || s.view.Err() == nil }

// instants keeps the snapshots of groups until their syncs come, whatever snapshots are taken meanwhile.
type instants struct {
	mu sync.Mutex
	at map[int64]*instant
	// moves has the instant of the last syncs of each recent move, by its ID.
	moves map[string]time.Time
}

type instant struct {
	// waiting has the snapshots by the volume's ID.
	waiting map[string]*snapshot
	// syncs counts those that have begun, so that a timer can tell whether another has come.
	syncs int
}

func closeAll(snapshots map[string]*snapshot) {
	for _, s := range snapshots {
		if s.view != nil {
			s.view.Close()
		}
	}
}

// keep is called by the first sync of a group, which calls sent at its end.
func (is *instants) keep(at int64, others map[string]*snapshot) {
	is.mu.Lock()
	defer is.mu.Unlock()
	is.at[at] = &instant{waiting: others}
}

// claim returns the snapshot for a later sync, which calls sent at its end. It is nil if there is none, as after the
// mirror was deleted for space.
func (is *instants) claim(at int64, ref volumerpc.Ref) *snapshot {
	is.mu.Lock()
	defer is.mu.Unlock()
	i := is.at[at]
	if i == nil {
		return nil
	}
	s := i.waiting[ref.ID]
	if usable := s != nil && s.home.Epoch == ref.Epoch && s.intact(); !usable {
		return nil
	}
	delete(i.waiting, ref.ID)
	i.syncs++
	return s
}

// sent closes the other snapshots of an instant, unless a sync for one of them comes soon.
func (is *instants) sent(at int64) {
	is.mu.Lock()
	defer is.mu.Unlock()
	i := is.at[at]
	if i == nil || len(i.waiting) == 0 {
		delete(is.at, at)
		return
	}
	syncs := i.syncs
	time.AfterFunc(nextSync, func() { closeAll(is.unclaimed(at, syncs)) })
}

// unclaimed returns the snapshots that still wait, if no further sync has begun.
func (is *instants) unclaimed(at int64, syncs int) map[string]*snapshot {
	is.mu.Lock()
	defer is.mu.Unlock()
	i := is.at[at]
	if i == nil || i.syncs != syncs {
		return nil
	}
	delete(is.at, at)
	return i.waiting
}

// ofMove returns the instant that the last sync of a move shows. Closed homes do not change, so all of one move fit
// together.
func (is *instants) ofMove(id string, home volumes.Held) int64 {
	is.mu.Lock()
	defer is.mu.Unlock()
	now := time.Now()
	if shared, ok := is.moves[id]; ok && id != "" {
		return max(shared.UnixNano(), home.Sent+1) // A backup may have come before this home was closed.
	}
	maps.DeleteFunc(is.moves, func(_ string, at time.Time) bool { return now.Sub(at) > time.Hour })
	is.moves[id] = now
	return now.UnixNano()
}
