package volumehost

import (
	"context"
	"errors"
	"fmt"

	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// spare describes data that the node can do without: a mirror, the second directory from which snapshots are read
// (mirrors.go), or earlier states of a standby copy (earlier.go). Package room decides when it goes. A copy or a backup
// that reads it then fails, which the leader reports.
func spare(kind room.Kind, volume, dir string, drop func(context.Context) error) room.Spare {
	return room.Spare{Kind: kind, Name: volume, Dir: dir, Drop: drop, Measure: func(ctx context.Context) int64 {
		totals, _ := treesync.Measure(ctx, dir) // one that has vanished frees nothing
		return totals.Size
	}}
}

// Spares returns the earlier states and the mirrors.
func (h *Host) Spares(ctx context.Context) ([]room.Spare, error) {
	h.closeRemovedMirrors(ctx) // they may hold deleted files open
	return append(h.spareStates(), h.spareMirrors()...), nil
}

func (m *mirrors) spareMirrors() (all []room.Spare) {
	for _, home := range m.volumes.Held() {
		// The last sync of a move is short, and may be the volume's way off this disk.
		isLeaving := home.Role == volumes.Closed && m.lanes.busy(home.ID, mirroring)
		if isLeaving || !m.hasMirror(home.ID) {
			continue
		}
		all = append(all, spare(room.Mirror, home.Name, m.volumes.Mirror(home.ID), func(ctx context.Context) error {
			// lanes.alone cancels the work that reads the mirror too, but with an error that does not name the full disk.
			m.lanes.cancel(home.ID, mirroring, errDiskFull)
			return m.lanes.alone(ctx, home.ID, []lane{mirroring}, func() error { return m.dropMirror(home.ID, errDiskFull) })
		}))
	}
	return all
}

// disk makes room on the disk of the volumes.
type disk struct {
	volumes *volumes.Store
	owner   *room.Owner
}

// roomUpTo guards the disk for work that may cost the spares up to a kind, except those in some directories.
func (d *disk) roomUpTo(ctx context.Context, kind room.Kind, except ...string) *treesync.ReplicaRoom {
	return &treesync.ReplicaRoom{Dir: d.volumes.Dir(), GiveWay: func(free int64) bool {
		return d.owner.Make(ctx, d.volumes.Dir(), room.Demand{Free: free, UpTo: kind, Except: except})
	}}
}

// makeRoom fails unless need bytes fit beside a reserve, for a restore of the volume id. All spares give way to that.
func (d *disk) makeRoom(ctx context.Context, id string, need, reserve int64) error {
	home, _ := d.volumes.Slot(id, volumes.Home) // the restore ends with the deletion of its mirror anyway
	guard := treesync.ReplicaRoom{Dir: d.volumes.Dir(), Reserve: reserve, GiveWay: func(free int64) bool {
		d.volumes.Deletions.Await(ctx) // the very spares that this restore counts on may be on their way out
		return d.owner.Make(ctx, d.volumes.Dir(), room.Demand{Free: free, UpTo: room.Mirror, First: home.Name})
	}}
	return guard.Check(need)
}

// explained adds what uses this node's disk to an error that its reserve has caused.
func (d *disk) explained(ctx context.Context, err error) error {
	if _, isShort := errors.AsType[treesync.ShortageError](err); !isShort {
		return err
	}
	return fmt.Errorf("%w. %s", err, d.owner.Advice(ctx, d.volumes.Dir(), ""))
}

// roomForUser guards the disk while data is built that a user has asked for. No state gives way: if the data does not
// fit in the end, the user must still have all states to choose from.
func (d *disk) roomForUser(ctx context.Context) treesync.ReplicaRoom {
	return *d.roomUpTo(ctx, room.Base)
}
