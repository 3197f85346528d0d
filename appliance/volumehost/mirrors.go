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
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/fstree"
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
// Copies and backups share the mirror. It has the content of only the files that its next reader may be missing: see
// receivers.go and backupfiles.go.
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

	tracers writes.Tracers
	rests   freezeRests

	mu sync.Mutex
	// open has the mirrors that this process has used, by the volume's ID.
	open map[string]*treesync.Mirror
}

// dataOf returns the tree of a volume's mirror. Skep 1.2 never takes the placeholders at this path for data.
func (m *mirrors) dataOf(id string) string {
	return filepath.Join(m.volumes.Mirror(id), "partial", "data")
}

// opened returns the mirror of a volume, or nil unless that is open.
func (m *mirrors) opened(id string) *treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.open[id]
}

func (m *mirrors) all() map[string]*treesync.Mirror {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.open)
}

// of opens the mirror of a home, unless it is open. The caller holds the lane mirroring.
func (m *mirrors) of(ctx context.Context, home volumes.Held) (*treesync.Mirror, error) {
	parent, path, now := m.volumes.Mirror(home.ID), m.dataOf(home.ID), time.Now()
	// Skep 1.2 kept a mirror of all files here. The home has all of its data, and the new mirror may need its space.
	if exists(filepath.Join(parent, "data")) {
		if err := m.dropMirror(home.ID, errSuperseded); err != nil {
			return nil, err
		}
		m.volumes.Deletions.Await(ctx)
	}
	// The modification time of the mirror's directory is that of its last use: see expireMirror.
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.Chtimes(parent, now, now)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open[home.ID] == nil {
		m.open[home.ID] = treesync.NewMirror(home.Data, path, &m.tracers)
	}
	return m.open[home.ID], nil
}

// close fails the transfers that read a volume's mirror. The caller holds the lane mirroring.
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
func (m *mirrors) MirrorHealth() map[string]treesync.Health {
	all := map[string]treesync.Health{}
	for id, mirror := range m.all() {
		if home, ok := m.volumes.Slot(id, volumes.Home); ok {
			all[home.Name] = mirror.Health()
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
// frozen for at most maxPause. idle says what each mirror leaves out, by the volume's ID. The caller holds the lane
// mirroring of each.
func (m *mirrors) snapshotAll(ctx context.Context, homes []volumes.Held, idle map[string]treesync.Idle, maxPause time.Duration) (taken time.Time, err error) {
	all := make([]*treesync.Mirror, len(homes))
	mayShrink := false
	for i, home := range homes {
		if all[i], err = m.of(ctx, home); err != nil {
			return taken, err
		}
		all[i].LeaveOut(idle[home.ID])
		mayShrink = mayShrink || idle[home.ID].ForCopy
	}
	for range 4 { // a volume that grows meanwhile needs more than was freed for it
		taken, err = m.snapshotOnce(ctx, homes, all, maxPause)
		// Room is made between the attempts, because a deletion must not lengthen a freeze.
		short, isShort := errors.AsType[treesync.ShortageError](err)
		if isShort && m.disk.roomUpTo(ctx, room.Base).GiveWay(short.Free) {
			continue
		}
		if isShort && mayShrink {
			// A sync that reads more files from the home is more likely to be repeated, but that costs no earlier state.
			mayShrink = false
			for _, mirror := range all {
				mirror.LeaveOut(treesync.Idle{Since: time.Now().Add(-fstree.Margin)})
			}
			continue
		}
		if !isShort || !m.disk.roomUpTo(ctx, room.LastState).GiveWay(short.Free) {
			break
		}
	}
	for i, home := range homes {
		m.noteMiss(ctx, home.Ref, all[i])
		if errors.Is(err, treesync.ErrNoRoom) {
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
	var frozen atomic.Int64             // a timer may thaw
	taken, err := treesync.Snapshot(ctx, all, func(ctx context.Context) (func(), error) {
		began := time.Now()
		end, err := m.freezeAll(ctx, homes)
		if err != nil {
			return nil, err
		}
		thaw = end
		return func() {
			_ = end() // its error is read below
			frozen.Add(int64(time.Since(began)))
		}, nil
	}, maxPause)
	m.rests.note(homes, time.Duration(frozen.Load()), time.Now())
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
	for id := range m.all() {
		if !m.hasMirror(id) && !m.lanes.busy(id, mirroring) {
			_ = m.alone(ctx, id, []lane{mirroring}, func() error { return nil }) // It fails only when the node stops.
		}
	}
}
