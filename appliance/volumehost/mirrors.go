package volumehost

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// A backup or a copy must show a volume at one instant, but the tasks cannot be frozen for as long as a transfer
// takes. So the volume's home, the directory that the tasks use, has a mirror: a second directory on the same disk. A
// snapshot freezes the tasks only to bring the mirror up to date, and the transfer then reads the mirror.
//
// A mirror can always be made again, so it is deleted when the disk fills up or it goes unused. Each volume has a
// lock for its mirror, the lane mirroring (lanes.go).

const (
	// mirrorLife is how long an unused mirror is kept. A monthly backup still finds it.
	mirrorLife = 35 * 24 * time.Hour
	// watchEvery is how often the disk is looked at while there are mirrors.
	watchEvery = time.Second
)

var errDiskFull = errkind.Errorf(errdefs.ErrResourceExhausted, "the home's disk is full, so there is no room for a snapshot of the volume")

// mirrors is what a host remembers of its mirrors.
type mirrors struct {
	// taken has the time of each mirror's snapshot, by the volume's ID. A mirror without an entry may be
	// inconsistent: its snapshot has failed or is under way, or an earlier process made it. Mirrors are
	// not synced, so a power cut may have damaged such a one.
	taken sync.Map
	// notes has the note of each volume's last snapshot in a group, by its ID.
	notes sync.Map

	mu sync.Mutex
	// endWatch is nil while no goroutine watches the disk.
	endWatch context.CancelFunc
}

func (m *mirrors) takenOf(id string) int64 {
	stored, _ := m.taken.Load(id)
	taken, _ := stored.(int64)
	return taken
}

func (m *mirrors) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.endWatch != nil {
		m.endWatch()
	}
}

// snapshot brings the mirror of a home to one instant, and returns its directory and that instant. The
// containers that mount the volume are frozen for at most maxPause. The caller holds the lane mirroring.
func (h *Host) snapshot(ctx context.Context, home volumes.Held, maxPause time.Duration) (dir string, taken time.Time, err error) {
	taken, err = h.snapshotAll(ctx, []volumes.Held{home}, maxPause)
	return h.Volumes.MirrorData(home.ID), taken, err
}

// snapshotAll is snapshot for several homes, with one freeze. The caller holds the lane mirroring of each.
func (h *Host) snapshotAll(ctx context.Context, homes []volumes.Held, maxPause time.Duration) (taken time.Time, err error) {
	var dirs []treesync.Mirrored
	for _, home := range homes {
		// The modification time of the mirror's directory is that of its last use: see expireMirror.
		parent := h.Volumes.Mirror(home.ID)
		now := time.Now()
		h.mirrors.taken.Delete(home.ID) // until the snapshot has succeeded, the mirror mixes two instants
		if err = errors.Join(os.MkdirAll(parent, 0o700), os.Chtimes(parent, now, now)); err != nil {
			return taken, err
		}
		dirs = append(dirs, treesync.Mirrored{Dir: home.Data, Mirror: h.Volumes.MirrorData(home.ID)})
	}
	h.watchMirrors(ctx)
	thaw := func() error { return nil } // until the freeze has begun
	taken, err = treesync.SnapshotAll(ctx, dirs, func(ctx context.Context) (func(), error) {
		end, err := h.freezeAll(ctx, homes)
		if err != nil {
			return nil, err
		}
		thaw = end
		return func() { _ = end() }, nil // its error is read below
	}, maxPause)
	// thaw fails if a container may have written during the freeze. The mirrors are then inconsistent.
	err = errors.Join(err, thaw())
	for _, home := range homes {
		switch {
		case err == nil:
			h.mirrors.taken.Store(home.ID, taken.UnixNano())
		case errors.Is(err, treesync.ErrNoRoom):
			// The tasks need the room more. The home has the data, and the next snapshot makes a new mirror.
			err = errors.Join(err, h.Volumes.DropMirror(home.ID))
		}
	}
	if errors.Is(err, treesync.ErrNoRoom) {
		// Delete the earlier states of the copies on this node, so that the next snapshot may fit.
		h.giveWay(ctx, h.spareStates(false), func() bool { return true })
	}
	return taken, err
}

func (h *Host) hasMirror(id string) bool {
	_, err := os.Lstat(h.Volumes.Mirror(id))
	return err == nil
}

// DropMirror implements [volumerpc.Node].
func (h *Host) DropMirror(ctx context.Context, ref volumerpc.Ref) error {
	return h.lanes.run(ctx, ref.ID, mirroring, false, func(context.Context) error { return h.Volumes.DropMirror(ref.ID) })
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
		return h.Volumes.DropMirror(id)
	})
}

// watchMirrors starts a goroutine that deletes earlier states and mirrors when the disk fills up, unless one runs already.
// The node cannot leave that to the leader, which may be unreachable while a database runs out of room.
func (h *Host) watchMirrors(ctx context.Context) {
	h.mirrors.mu.Lock()
	defer h.mirrors.mu.Unlock()
	if h.mirrors.endWatch != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	h.mirrors.endWatch = cancel
	go func() { // ends when no mirror or earlier state is left, or with Stop
		defer cancel()
		tick := time.NewTicker(watchEvery)
		defer tick.Stop()
		full := func() bool { return treesync.Full(h.Volumes.Dir()) }
		tight := func() bool { return treesync.Tight(h.Volumes.Dir()) }
		for h.watchNeeded(ctx) {
			// When space gets tight, only earlier states go, and each copy keeps its latest. On a full disk, the
			// remaining states and the mirrors go, too.
			if tight() {
				h.giveWay(ctx, h.spareStates(true), tight)
			}
			if full() {
				h.giveWay(ctx, h.spares(""), full)
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	}()
}

// watchNeeded reports whether the watch is still needed. If not, it records the end under the same lock,
// so that the next mirror starts a new watch.
func (h *Host) watchNeeded(ctx context.Context) bool {
	h.mirrors.mu.Lock()
	defer h.mirrors.mu.Unlock()
	hasMirrors := slices.ContainsFunc(h.Volumes.Held(), func(held volumes.Held) bool { return h.hasMirror(held.ID) })
	needed := ctx.Err() == nil && (hasMirrors || len(h.histories()) > 0)
	if !needed {
		h.mirrors.endWatch = nil
	}
	return needed
}
