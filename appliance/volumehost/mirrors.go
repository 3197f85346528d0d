package volumehost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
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
// A copy needs a mirror with all files. A backup shares that mirror if there is one. Otherwise it uses a partial mirror,
// which has only the files that change. That is in another directory, so that nothing takes it for the volume's data.
//
// A mirror can always be made again, so it is deleted when the disk fills up or it goes unused. Each volume has a
// lock for its mirror, the lane mirroring (lanes.go).

// mirrorLife is how long an unused mirror is kept. A monthly backup still finds it.
const mirrorLife = 35 * 24 * time.Hour

var errDiskFull = errkind.Errorf(errdefs.ErrResourceExhausted, "the home node's disk is full, so there is no space for a snapshot of the volume")

// mirrors takes the snapshots of homes, and deletes their mirrors.
type mirrors struct {
	volumes    *volumes.Store
	containers Containers
	lanes      *lanes
	disk       *disk
	log        *slog.Logger

	// taken has the time of each mirror's snapshot, by the volume's ID. A mirror without an entry may be
	// inconsistent: its snapshot has failed or is under way, or an earlier process made it. Mirrors are
	// not flushed to disk, so a power cut may have damaged such a one.
	taken   sync.Map
	tracers writes.Tracers

	mu sync.Mutex
	// open has the mirrors that this process has used.
	open map[mirrorKey]*treesync.Mirror
}

type mirrorKey struct {
	id      string
	partial bool
}

// partialDir returns the directory that has a volume's partial mirror and its state.
func (m *mirrors) partialDir(id string) string { return filepath.Join(m.volumes.Mirror(id), "partial") }

func (m *mirrors) takenOf(id string) int64 {
	stored, _ := m.taken.Load(id)
	taken, _ := stored.(int64)
	return taken
}

// opened returns the mirror with all files of a volume, or nil unless that is open.
func (m *mirrors) opened(id string) *treesync.Mirror { return m.openedAs(mirrorKey{id: id}) }

func (m *mirrors) openedAs(key mirrorKey) *treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.open[key]
}

func (m *mirrors) all() map[mirrorKey]*treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.open)
}

// of opens a mirror of a home, unless it is open.
func (m *mirrors) of(home volumes.Held, partial bool) (*treesync.Mirror, error) {
	// The modification time of the mirror's directory is that of its last use: see expireMirror.
	parent, now := m.volumes.Mirror(home.ID), time.Now()
	newMirror, path := treesync.NewMirror, m.volumes.MirrorData(home.ID)
	if partial {
		newMirror, path = treesync.NewPartialMirror, filepath.Join(m.partialDir(home.ID), "data")
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.Chtimes(parent, now, now)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := mirrorKey{home.ID, partial}
	if m.open[key] == nil {
		m.open[key] = newMirror(home.Data, path, &m.tracers)
	}
	return m.open[key], nil
}

// close fails the transfers that read a volume's mirrors. The caller holds the lane mirroring.
func (m *mirrors) close(id string, cause error) {
	m.closeOne(mirrorKey{id: id}, cause)
	m.closeOne(mirrorKey{id: id, partial: true}, cause)
}

func (m *mirrors) closeOne(key mirrorKey, cause error) {
	m.mu.Lock()
	mirror := m.open[key]
	delete(m.open, key)
	m.mu.Unlock()
	if mirror != nil {
		mirror.Close(cause)
	}
}

// dropUnused deletes the kind of mirror that a backup is not going to use, unless copies need it. The caller holds the
// lane mirroring.
func (m *mirrors) dropUnused(ctx context.Context, id string, partial, uncopied bool) error {
	switch {
	case !partial:
		// The volume has got copies since its last backup.
		m.closeOne(mirrorKey{id: id, partial: true}, errSuperseded)
		return os.RemoveAll(m.partialDir(id))
	case uncopied && exists(m.volumes.MirrorData(id)):
		// It is left over, for example from a move or from copies. The home has all of its data.
		defer m.volumes.Deletions.Await(ctx)
		return m.dropMirror(id, errSuperseded)
	}
	return nil
}

// MirrorHealth returns what the snapshots of this node's homes have shown, by the volume's name.
func (m *mirrors) MirrorHealth() map[string]treesync.Health {
	all := map[string]treesync.Health{}
	for key, mirror := range m.all() {
		home, ok := m.volumes.Slot(key.id, volumes.Home)
		if h := mirror.Health(); ok && h.Freeze >= all[home.Name].Freeze {
			all[home.Name] = h
		}
	}
	return all
}

// alone is [lanes.alone]. With the lane mirroring it also ends the transfers that read the mirror.
func (m *mirrors) alone(ctx context.Context, id string, concerned []lane, change func() error) error {
	return m.lanes.alone(ctx, id, concerned, func() error {
		if slices.Contains(concerned, mirroring) {
			m.close(id, errSuperseded)
		}
		return change()
	})
}

// dropMirror deletes a mirror. The caller holds the lane mirroring.
func (m *mirrors) dropMirror(id string, cause error) error {
	m.close(id, cause)
	return m.volumes.DropMirror(id)
}

// snapshotAll brings the mirrors of homes to one instant, and returns it. The containers that mount the volumes are
// frozen for at most maxPause. The volumes in idleSince use their partial mirrors, which leave out the files that are
// unchanged since that time. The caller holds the lane mirroring of each.
func (m *mirrors) snapshotAll(ctx context.Context, homes []volumes.Held, idleSince map[string]time.Time, maxPause time.Duration) (taken time.Time, err error) {
	all := make([]*treesync.Mirror, len(homes))
	for i, home := range homes {
		since, partial := idleSince[home.ID]
		if all[i], err = m.of(home, partial); err != nil {
			return taken, err
		}
		if partial {
			all[i].LeaveOut(since)
		} else {
			m.taken.Delete(home.ID) // until the snapshot has succeeded, the mirror mixes two instants
		}
	}
	for range 3 { // a volume that grows meanwhile needs more than was freed for it
		taken, err = m.snapshotOnce(ctx, homes, all, maxPause)
		// Room is made between the attempts, because a deletion must not lengthen a freeze.
		short, isShort := errors.AsType[treesync.ShortageError](err)
		if !isShort || !m.disk.roomUpTo(ctx, room.LastState).GiveWay(short.Free) {
			break
		}
	}
	for i, home := range homes {
		m.noteMiss(ctx, home.Ref, all[i])
		switch _, partial := idleSince[home.ID]; {
		case err == nil && !partial:
			m.taken.Store(home.ID, taken.UnixNano())
		case errors.Is(err, treesync.ErrNoRoom):
			// The tasks need the room more. The home has the data, and the next snapshot makes a new mirror.
			err = errors.Join(err, m.dropMirror(home.ID, errDiskFull))
		}
	}
	if errors.Is(err, treesync.ErrNoRoom) {
		err = fmt.Errorf("take a snapshot of the volume on its home node: %w", err)
	}
	return taken, err
}

func (m *mirrors) snapshotOnce(ctx context.Context, homes []volumes.Held, all []*treesync.Mirror, maxPause time.Duration) (time.Time, error) {
	thaw := func() error { return nil } // until the freeze has begun
	taken, err := treesync.Snapshot(ctx, all, func(ctx context.Context) (func(), error) {
		end, err := m.freezeAll(ctx, homes)
		if err != nil {
			return nil, err
		}
		thaw = end
		return func() { _ = end() }, nil // its error is read below
	}, maxPause)
	// thaw fails if a container may have written during the freeze. The mirrors are then inconsistent.
	return taken, errors.Join(err, thaw())
}

func (m *mirrors) hasMirror(id string) bool { return exists(m.volumes.Mirror(id)) }

// DropMirror implements [volumerpc.Node].
func (m *mirrors) DropMirror(ctx context.Context, ref volumerpc.Ref) error {
	return m.lanes.run(ctx, ref.ID, backingUp, false, func(ctx context.Context) error { // A backup may finish.
		return m.lanes.run(ctx, ref.ID, mirroring, false, func(context.Context) error { return m.dropMirror(ref.ID, errSuperseded) })
	})
}

// expireMirror deletes the mirror of a volume if no snapshot has used it for mirrorLife.
func (m *mirrors) expireMirror(ctx context.Context, id string) error {
	old := func() bool {
		st, err := os.Stat(m.volumes.Mirror(id))
		return err == nil && time.Since(st.ModTime()) > mirrorLife
	}
	if !old() {
		return nil
	}
	return m.lanes.run(ctx, id, mirroring, false, func(context.Context) error {
		if !old() {
			return nil // a snapshot has used it while we waited for the lane
		}
		return m.dropMirror(id, errSuperseded)
	})
}

// closeRemovedMirrors ends the tracing for volumes that were removed without a request of the leader.
func (m *mirrors) closeRemovedMirrors(ctx context.Context) {
	for key := range m.all() {
		if id := key.id; !m.hasMirror(id) && !m.lanes.busy(id, mirroring) {
			_ = m.alone(ctx, id, []lane{mirroring}, func() error { return nil }) // It fails only when the node stops.
		}
	}
}
