package volumehost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/exec/writes"
	"skep/store/errkind"
)

// A backup or a copy must show a volume at one instant, but the tasks cannot be frozen for as long as a transfer
// takes. So the volume's home, the directory that the tasks use, has a mirror: a second directory on the same disk. A
// snapshot freezes the tasks only to bring the mirror up to date, and the transfer then reads a view of it, which later
// snapshots do not change.
//
// A mirror can always be made again, so it is deleted when the disk fills up or it goes unused. Each volume has a
// lock for its mirror, the lane mirroring (lanes.go).

// mirrorLife is how long an unused mirror is kept. A monthly backup still finds it.
const mirrorLife = 35 * 24 * time.Hour

var errDiskFull = errkind.Errorf(errdefs.ErrResourceExhausted, "the home's disk is full, so there is no room for a snapshot of the volume")

// mirrors is what a host remembers of its mirrors.
type mirrors struct {
	// taken has the time of each mirror's snapshot, by the volume's ID. A mirror without an entry may be
	// inconsistent: its snapshot has failed or is under way, or an earlier process made it. Mirrors are
	// not synced, so a power cut may have damaged such a one.
	taken   sync.Map
	tracers writes.Tracers

	mu sync.Mutex
	// open has the mirrors that this process has used, by the volume's ID.
	open map[string]*treesync.Mirror
}

func (m *mirrors) takenOf(id string) int64 {
	stored, _ := m.taken.Load(id)
	taken, _ := stored.(int64)
	return taken
}

// get returns nil unless the mirror is open.
func (m *mirrors) get(id string) *treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.open[id]
}

func (m *mirrors) all() map[string]*treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.open)
}

// of opens the mirror of a home, unless it is open.
func (m *mirrors) of(home volumes.Held, path string) *treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open == nil {
		m.open = map[string]*treesync.Mirror{}
	}
	if m.open[home.ID] == nil {
		m.open[home.ID] = treesync.NewMirror(home.Data, path, &m.tracers)
	}
	return m.open[home.ID]
}

// close fails the transfers that read a mirror. The caller holds the lane mirroring.
func (m *mirrors) close(id string, cause error) {
	m.mu.Lock()
	mirror := m.open[id]
	delete(m.open, id)
	m.mu.Unlock()
	if mirror != nil {
		mirror.Close(cause)
	}
}

// MirrorHealth returns what the snapshots of this node's homes have shown, by the volume's name.
func (h *Host) MirrorHealth() map[string]treesync.Health {
	all := map[string]treesync.Health{}
	for id, mirror := range h.mirrors.all() {
		if home, ok := h.Volumes.Slot(id, volumes.Home); ok {
			all[home.Name] = mirror.Health()
		}
	}
	return all
}

// alone is [lanes.alone]. With the lane mirroring it also ends the transfers that read the mirror.
func (h *Host) alone(ctx context.Context, id string, concerned []lane, change func() error) error {
	return h.lanes.alone(ctx, id, concerned, func() error {
		if slices.Contains(concerned, mirroring) {
			h.mirrors.close(id, errSuperseded)
		}
		return change()
	})
}

// dropMirror deletes a mirror. The caller holds the lane mirroring.
func (h *Host) dropMirror(id string, cause error) error {
	h.mirrors.close(id, cause)
	return h.Volumes.DropMirror(id)
}

// snapshotAll brings the mirrors of homes to one instant, and returns it. The containers that mount the volumes are
// frozen for at most maxPause. The caller holds the lane mirroring of each.
func (h *Host) snapshotAll(ctx context.Context, homes []volumes.Held, maxPause time.Duration) (taken time.Time, err error) {
	var all []*treesync.Mirror
	for _, home := range homes {
		// The modification time of the mirror's directory is that of its last use: see expireMirror.
		parent := h.Volumes.Mirror(home.ID)
		now := time.Now()
		h.mirrors.taken.Delete(home.ID) // until the snapshot has succeeded, the mirror mixes two instants
		if err = errors.Join(os.MkdirAll(parent, 0o700), os.Chtimes(parent, now, now)); err != nil {
			return taken, err
		}
		all = append(all, h.mirrors.of(home, h.Volumes.MirrorData(home.ID)))
	}
	for range 3 { // a volume that grows meanwhile needs more than was freed for it
		taken, err = h.snapshotOnce(ctx, homes, all, maxPause)
		// Room is made between the attempts, because a deletion must not lengthen a freeze.
		short, isShort := errors.AsType[treesync.ShortageError](err)
		if !isShort || !h.roomUpTo(ctx, room.LastState).GiveWay(short.Free) {
			break
		}
	}
	for i, home := range homes {
		h.noteMiss(ctx, home.Ref, all[i])
		switch {
		case err == nil:
			h.mirrors.taken.Store(home.ID, taken.UnixNano())
		case errors.Is(err, treesync.ErrNoRoom):
			// The tasks need the room more. The home has the data, and the next snapshot makes a new mirror.
			err = errors.Join(err, h.dropMirror(home.ID, errDiskFull))
		}
	}
	if errors.Is(err, treesync.ErrNoRoom) {
		err = fmt.Errorf("take a snapshot of the volume on its home: %w", err)
	}
	return taken, err
}

func (h *Host) snapshotOnce(ctx context.Context, homes []volumes.Held, all []*treesync.Mirror, maxPause time.Duration) (time.Time, error) {
	thaw := func() error { return nil } // until the freeze has begun
	taken, err := treesync.Snapshot(ctx, all, func(ctx context.Context) (func(), error) {
		end, err := h.freezeAll(ctx, homes)
		if err != nil {
			return nil, err
		}
		thaw = end
		return func() { _ = end() }, nil // its error is read below
	}, maxPause)
	// thaw fails if a container may have written during the freeze. The mirrors are then inconsistent.
	return taken, errors.Join(err, thaw())
}

func (h *Host) hasMirror(id string) bool {
	_, err := os.Lstat(h.Volumes.Mirror(id))
	return err == nil
}

// DropMirror implements [volumerpc.Node].
func (h *Host) DropMirror(ctx context.Context, ref volumerpc.Ref) error {
	return h.lanes.run(ctx, ref.ID, backingUp, false, func(ctx context.Context) error { // A backup may finish.
		return h.lanes.run(ctx, ref.ID, mirroring, false, func(context.Context) error { return h.dropMirror(ref.ID, errSuperseded) })
	})
}

// expireMirror deletes the mirror of a volume if no snapshot has used it for mirrorLife.
func (h *Host) expireMirror(ctx context.Context, id string) error {
	old := func() bool {
		st, err := os.Stat(h.Volumes.Mirror(id))
		return err == nil && time.Since(st.ModTime()) > mirrorLife
	}
	if !old() {
		return nil
	}
	return h.lanes.run(ctx, id, mirroring, false, func(context.Context) error {
		if !old() {
			return nil // a snapshot has used it while we waited for the lane
		}
		return h.dropMirror(id, errSuperseded)
	})
}

// closeRemovedMirrors ends the tracing for volumes that were removed without a request of the leader.
func (h *Host) closeRemovedMirrors(ctx context.Context) {
	for id := range h.mirrors.all() {
		if !h.hasMirror(id) && !h.lanes.busy(id, mirroring) {
			_ = h.alone(ctx, id, []lane{mirroring}, func() error { return nil }) // It fails only when the node stops.
		}
	}
}
