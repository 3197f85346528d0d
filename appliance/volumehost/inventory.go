package volumehost

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

const (
	measureEvery = 5 * time.Minute
	// longIdle is for [volumerpc.Held.Idle]. It is a whole day, so that a database does not count as idle at night.
	longIdle = 24 * time.Hour
)

// List implements [volumerpc.Node]. It returns the node's inventory, in which the sizes are those of the
// last measurement.
func (h *Host) List(ctx context.Context, backedUp ...string) (volumerpc.Inventory, error) {
	// Data that a rehearsal has restored must not be reported as a home of the real volume.
	if err := h.volumes.EndRehearsal(); err != nil {
		return volumerpc.Inventory{}, fmt.Errorf("convert the volumes of a restore test to local volumes: %w", err)
	}
	free, err := treesync.Room(h.volumes.Dir())
	if err != nil {
		return volumerpc.Inventory{}, err
	}
	inventory := volumerpc.Inventory{Free: free, Full: treesync.Full(h.volumes.Dir()), Aside: h.volumes.AsideNames()}
	inventory.AsideLineages, inventory.AsidesByName = h.volumes.AsideLineages()
	inventory.Shutdown = h.Shutdown()
	inventory.Leases = h.leaseStates()
	inventory.Free += h.disk.owner.LastKnown(h.volumes.Dir())
	if len(h.histories()) > 0 {
		inventory.Free += h.sizes.spare.Load()
		if h.sizes.statesDue(time.Now()) {
			go h.tendSpares(context.WithoutCancel(ctx)) // ends when it has walked them
		}
	}
	if space, err := room.Measure(h.volumes.Dir()); err == nil {
		spares := inventory.Free - free
		inventory.Usable = space.Used + space.Free
		inventory.Unused = space.Free + spares
	}
	h.churn.watch(backedUp)
	var measurable []volumes.Held
	for _, held := range h.volumes.Present() {
		d := h.describe(ctx, held)
		if d.Whole() && held.Role != volumes.Unpacked {
			size := h.sizes.of(held.ID)
			d.Size = size.Size
			d.Files = size.Files
			d.Idle = size.idle
			measurable = append(measurable, held)
		}
		inventory.Held = append(inventory.Held, d)
	}
	// Walking a large volume takes longer than the leader waits, so a later inventory has the result.
	if due := h.sizes.begin(measurable, time.Now()); len(due) > 0 {
		go h.tend(context.WithoutCancel(ctx), due) // ends when it has walked them
	}
	return inventory, nil
}

// describe returns the entry of a directory in the inventory, without its size.
func (h *Host) describe(ctx context.Context, held volumes.Held) volumerpc.Held {
	d := volumerpc.Held{
		Ref: volumerpc.Ref(held.Ref), Role: volumerpc.Role(held.Role), Taken: held.Taken, Size: unmeasured.Size, Files: unmeasured.Files,
		Lineage: held.Lineage, Empty: held.Empty(), Sent: held.Sent, LeftEmpty: held.LeftEmpty,
	}
	if held.Role != volumes.Home {
		return d
	}
	d.Unconfirmed = !h.volumes.Confirmed(held)
	d.Found = h.volumes.Found(held)
	d.Vacant, d.HasSocket = vacancy(held.Data)
	d.Vacant = d.Vacant || h.seeds.Unchanged(ctx, held.Data)
	d.Uploaded, d.Reowned = h.uploads.Unchanged(held.Data)
	d.Mirrored = h.hasMirror(held.ID)
	// A container that is no task is not stopped for a move, and would keep the home from being closed.
	for _, v := range h.volumes.Visits(held.Name) {
		if v.Runs && !v.Task {
			d.Visitor = v.Container
		}
	}
	return d
}

// tend measures directories, one at a time, and deletes their mirrors if those are no longer used.
func (h *Host) tend(ctx context.Context, dirs []volumes.Held) {
	defer h.sizes.end()
	for _, held := range dirs {
		totals, idle, err := treesync.MeasureIdle(ctx, held.Data, time.Now().Add(-longIdle))
		size := measurement{Totals: totals, idle: idle}
		if err != nil {
			h.log.DebugContext(ctx, "could not measure a volume", "volume", held.Name, "err", err)
			size = h.sizes.of(held.ID)
		}
		h.sizes.put(held.ID, size, time.Now())
		if held.Role == volumes.Home {
			_ = h.volumes.Observe(held.Ref) // It may be no home any more. The next measurement tries again.
		}
		if err = h.expireMirror(ctx, held.ID); err != nil {
			h.log.WarnContext(ctx, "could not delete an unused local snapshot (mirror) of a volume", "volume", held.Name, "err", err)
		}
	}
}

// tendSpares deletes the earlier states that no sync ages, and notes the room that the others would give up.
func (h *Host) tendSpares(ctx context.Context) {
	h.forgetMisses(ctx, func(m volumes.Miss) bool { return time.Since(m.Found) > missLife })
	if err := h.agePasts(ctx, time.Now()); err != nil {
		h.log.WarnContext(ctx, "could not delete old states of a volume", "err", err)
	}
	freeable, _ := h.disk.owner.Freeable(ctx, h.volumes.Dir()) // only the images need a leader
	h.sizes.spare.Store(freeable[room.Base] + freeable[room.EarlierState] + freeable[room.LastState])
}

var unmeasured = treesync.Totals{Size: -1, Files: -1}

type measurement struct {
	treesync.Totals
	idle int64
	at   time.Time
}

// sizes has the last measurement of each whole directory.
type sizes struct {
	mu        sync.Mutex
	last      map[string]measurement
	measuring bool
	// spare is the bytes of the earlier states, which count as free.
	spare atomic.Int64
	// spareAt is when they were last measured.
	spareAt time.Time
}

// statesDue reports whether the caller is to measure the earlier states now.
func (s *sizes) statesDue(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := now.Sub(s.spareAt) >= measureEvery
	if due {
		s.spareAt = now
	}
	return due
}

func (s *sizes) of(id string) measurement {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m, ok := s.last[id]; ok {
		return m
	}
	return measurement{Totals: unmeasured}
}

// begin returns the directories that are due to be measured, and forgets the sizes of those that are
// not among dirs. If it returns any, the caller must call end. Until then it returns none.
func (s *sizes) begin(dirs []volumes.Held, now time.Time) (due []volumes.Held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.measuring {
		return nil
	}
	kept := map[string]measurement{}
	for _, dir := range dirs {
		m, ok := s.last[dir.ID]
		if ok {
			kept[dir.ID] = m
		}
		// The first measurement is usually from before the first write.
		filledSince := ok && m.Files == 0 && !dir.Empty()
		isRecent := ok && now.Sub(m.at) < measureEvery
		if !isRecent || filledSince {
			due = append(due, dir)
		}
	}
	s.last = kept
	s.measuring = len(due) > 0
	return due
}

func (s *sizes) put(id string, size measurement, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size.at = now
	s.last[id] = size
}

func (s *sizes) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measuring = false
}

func (s *sizes) forget(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.last, id)
}
