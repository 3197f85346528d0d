package volumehost

import (
	"context"
	"slices"

	"skep/exec/treesync"
	"skep/exec/volumes"
)

// spare is data that the node can do without, and deletes when tasks or a restore need the disk space. There are two
// kinds: mirrors, the second directories from which snapshots are read (mirrors.go), and earlier states of standby
// copies (earlier.go).
type spare struct {
	// what names its kind in the log, and volume the volume that it is of.
	what, volume string
	// dir has its files.
	dir string
	// drop deletes it, and interrupts the work that reads it.
	drop func(context.Context) error
}

// spares returns all spare data, in the order in which it is to be deleted. favoured is the ID of the volume that
// needs the space, or empty.
func (h *Host) spares(favoured string) (all []spare) {
	for _, held := range h.Volumes.Held() {
		switch {
		case !h.hasMirror(held.ID):
		case held.Role == volumes.Closed && h.lanes.busy(held.ID, mirroring):
			// The last round of a move reads it. That is short, and may be the volume's way off this disk.
		case held.ID == favoured:
			// A restore ends with the deletion of this mirror anyway.
			all = slices.Insert(all, 0, h.spareMirror(held))
		default:
			all = append(all, h.spareMirror(held))
		}
	}
	// Earlier states go first: they may never be used, whereas copies and backups need the mirrors.
	return append(h.spareStates(false), all...)
}

func (h *Host) spareMirror(home volumes.Held) spare {
	return spare{what: "mirror", volume: home.Name, dir: h.Volumes.MirrorData(home.ID), drop: func(ctx context.Context) error {
		// lanes.alone cancels the work that reads the mirror too, but with an error that does not name the full disk.
		h.lanes.cancel(home.ID, mirroring, errDiskFull)
		return h.lanes.alone(ctx, home.ID, []lane{mirroring}, func() error { return h.dropMirror(home.ID, errDiskFull) })
	}}
}

// giveWay deletes spares, one at a time, for as long as short reports a lack of room. A copy or a backup
// that reads one fails, which the leader then reports.
func (h *Host) giveWay(ctx context.Context, spares []spare, short func() bool) {
	for _, s := range spares {
		if ctx.Err() != nil || !short() {
			return
		}
		err := s.drop(ctx)
		h.Logger.WarnContext(ctx, "deleted spare data of a volume, because the disk lacks room", "what", s.what, "volume", s.volume, "err", err)
	}
}

// makeRoom deletes spares until need bytes fit beside a reserve, for a restore of the volume id. It
// deletes nothing if all spares together would not be enough.
func (h *Host) makeRoom(ctx context.Context, id string, need, reserve int64) error {
	room := treesync.ReplicaRoom{Dir: h.Volumes.Dir(), Reserve: reserve}
	check := func(bytes int64) error {
		if room.Check(bytes) == nil {
			return nil
		}
		// The watch of the disk (mirrors.go) may be deleting the very spares that this restore counts on.
		h.Volumes.Deletions.Await(ctx)
		return room.Check(bytes)
	}
	err := check(need)
	if err == nil {
		return nil
	}
	spares := h.spares(id)
	needAfterSpares := need
	for _, s := range spares {
		size, _ := treesync.Measure(ctx, s.dir) // One that has vanished frees nothing.
		needAfterSpares -= size.Size
	}
	if check(needAfterSpares) != nil {
		return err
	}
	h.giveWay(ctx, spares, func() bool { return check(need) != nil })
	return check(need)
}
