package volumehost

import (
	"context"
	"log/slog"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/appliance/wire/volumerpc"
	"skep/exec/containers/fileaccess"
	"skep/exec/containers/seed"
	"skep/exec/room"
	"skep/exec/stdio"
	"skep/exec/tasks"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/net/lease"
	"skep/store/object"
)

// Containers is what a host needs of the node's containers.
type Containers interface {
	// Freeze stops the containers of a volume. thaw fails if one may have written meanwhile.
	Freeze(ctx context.Context, volume string) (thaw func() error, err error)
	CreateExec(ctx context.Context, ref string, req container.ExecCreateRequest) (string, error)
	StartExec(ctx context.Context, id string, detach bool, height, width uint, s stdio.Streams) error
	InspectExec(ctx context.Context, id string) (container.ExecInspectResponse, error)
	KillExec(id string) error
	// UnmergedLogs returns the paths of the logs of SQLite that a container has outside a volume with their database.
	UnmergedLogs(id, volume string) []string
	Processes(id string) ([]int, error)
	Remove(ctx context.Context, ref string, force, volumes bool) error
}

// Config has what a host needs of its node.
type Config struct {
	Volumes    *volumes.Store
	Containers Containers
	// Room must have [Host.Spares] among its sources.
	Room *room.Owner
	// Tasks makes the containers in which backups are tried out.
	Tasks *tasks.Executor
	// Pull fetches the image of a revision, unless the node has it.
	Pull func(context.Context, *object.Revision) error
	// Stat says what the source of a bind mount is. It may be nil.
	Stat func(ctx context.Context, source string) volumerpc.PathKind
	// Leases are those that the node holds or promises for. NeedsKeeper is called when one begins.
	Leases      lease.Dir
	NeedsKeeper func()
	// Fence returns once all containers that write to a volume watch the deadline of its lease.
	Fence  func(ctx context.Context, volume string) error
	Logger *slog.Logger
}

// Host implements [volumerpc.Node]. It lists the directories, changes their roles and receives copies. Its parts
// answer the other requests.
type Host struct {
	*mirrors
	*history
	*leases
	*sender
	*backups
	*scratches
	*restorer

	volumes *volumes.Store
	lanes   *lanes
	disk    *disk
	sizes   sizes
	churn   churn
	pull    func(context.Context, *object.Revision) error
	stat    func(ctx context.Context, source string) volumerpc.PathKind
	uploads fileaccess.Uploads
	seeds   seed.Watcher
	log     *slog.Logger
}

var _ volumerpc.Node = (*Host)(nil)

// New returns a host.
func New(c Config) *Host {
	h := &Host{volumes: c.Volumes, pull: c.Pull, stat: c.Stat, log: c.Logger}
	h.uploads.IsTransient = isTransient
	h.lanes = &lanes{volumes: h.volumes, turns: map[laneKey]*turn{}}
	h.disk = &disk{volumes: h.volumes, owner: c.Room}
	h.mirrors = &mirrors{volumes: h.volumes, containers: c.Containers, lanes: h.lanes, disk: h.disk, log: h.log, open: map[string]*treesync.Mirror{}}
	h.history = &history{volumes: h.volumes, lanes: h.lanes, disk: h.disk, log: h.log}
	h.leases = &leases{volumes: h.volumes, dir: c.Leases, needsKeeper: c.NeedsKeeper, fence: c.Fence}
	h.sender = &sender{volumes: h.volumes, lanes: h.lanes, disk: h.disk, mirrors: h.mirrors, leases: h.leases, log: h.log}
	h.instants = instants{at: map[int64]*instant{}, moves: map[string]time.Time{}}
	h.backups = &backups{volumes: h.volumes, containers: c.Containers, lanes: h.lanes, mirrors: h.mirrors}
	h.scratches = &scratches{volumes: h.volumes, containers: c.Containers, log: h.log}
	h.restorer = &restorer{volumes: h.volumes, containers: c.Containers, tasks: c.Tasks, lanes: h.lanes, disk: h.disk, scratches: h.scratches, sizes: &h.sizes, log: h.log}
	return h
}

// Stop cancels the snapshots that are being taken, and waits a while for their containers to thaw.
func (h *Host) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) //nolint:forbidigo // the node's context has ended
	defer cancel()
	for _, held := range h.volumes.Held() {
		h.lanes.cancel(held.ID, mirroring, errSuperseded)                                    // at once, however long a backup takes to end
		_ = h.alone(ctx, held.ID, []lane{backingUp, mirroring}, func() error { return nil }) // else the next start thaws them
	}
	for _, held := range h.volumes.Held() {
		h.bases.stop(ctx, held.ID)
		_ = h.alone(ctx, held.ID, []lane{joining}, func() error { return nil }) // else the next start repeats it
	}
	for _, past := range h.volumes.Pasts() {
		h.completions.stop(ctx, past.Dir)
	}
}

// Activate implements [volumerpc.Node].
func (h *Host) Activate(ctx context.Context, r volumerpc.Ref, from volumerpc.Source) error {
	ref := volumes.Ref(r)
	source := volumes.Source{Origin: volumes.Origin(from.Origin), Key: from.Key, Continues: from.Continues}
	activate := func() error { return h.volumes.Activate(ref, source) }
	if held, ok := h.volumes.Slot(ref.ID, volumes.Home); ok && held.Epoch >= ref.Epoch {
		// The request is a repetition, or comes late from a former leader. The store changes nothing for
		// either, so the work in the lanes need not be cancelled.
		return activate()
	}
	return h.alone(ctx, ref.ID, []lane{backingUp, mirroring, sending, receiving, unpacking}, func() error {
		h.lanes.cancel(ref.ID, joining, errSuperseded)
		// A copy that becomes the home must first finish its interrupted sync. With any other origin the
		// copy only makes way, and its failure must not prevent the activation.
		// The state from before the volume became empty must stand on its own by then.
		err := h.settle(ref.ID)
		if err == nil {
			err = h.rescue(ctx, ref.ID)
		}
		if from.Origin == object.OriginCopy {
			if err != nil {
				return err
			}
			source.LeftEmpty = h.copyIsBare(ref.ID)
			h.keepPast(ctx, ref)
		}
		h.bases.end(ref.ID, 0)
		h.moving.Delete(ref.ID)
		defer h.prepared.Delete(from.Key)
		if from.Origin == object.OriginKept {
			if err = h.prepareForPromotion(ctx, ref, from.Key); err != nil {
				return err
			}
		}
		h.sizes.forget(ref.ID) // the last measurement may be of other data
		return activate()
	})
}

// Confirm implements [volumerpc.Node].
func (h *Host) Confirm(_ context.Context, ref volumerpc.Ref, seen volumerpc.Seen) error {
	return h.volumes.Confirm(volumes.Ref(ref), volumes.Seen(seen))
}

// Close implements [volumerpc.Node]. It does not wait for the work that it cancels.
func (h *Host) Close(_ context.Context, ref volumerpc.Ref) error {
	if home, err := h.volumes.Find(volumes.Ref(ref), volumes.Home); err == nil {
		if err = h.lanes.mayGiveAway(home); err != nil {
			return err
		}
	}
	err := h.volumes.Close(volumes.Ref(ref))
	if err == nil {
		// The last sync of the move comes next. The tasks wait for it, so it gets the disk.
		h.lanes.cancel(ref.ID, backingUp, errSuperseded)
		h.lanes.cancel(ref.ID, mirroring, errSuperseded)
		if mirror := h.opened(ref.ID); mirror != nil {
			mirror.Interrupt(errSuperseded)
		}
	}
	return err
}

// Demote implements [volumerpc.Node]. It turns the home that a move has left into a whole copy.
func (h *Host) Demote(ctx context.Context, r volumerpc.Ref, taken int64) error {
	ref := volumes.Ref(r)
	return h.changeRole(ctx, ref, volumes.Closed, func() error {
		// treesync needs its own note that the directory is a complete copy, so that a later sync can continue
		// from it. If the note is missing after a crash, settle writes it again.
		if held, err := h.volumes.Find(ref, volumes.Closed); err == nil {
			if err = treesync.Adopt(held.Data, note{Epoch: ref.Epoch, Taken: taken, Lineage: held.Lineage, Bare: held.LeftEmpty}.encode()); err != nil {
				return err
			}
		}
		return h.volumes.Demote(ref, taken)
	})
}

// SetAside implements [volumerpc.Node]. A home with an intact seal becomes a copy instead: see seal.go.
func (h *Host) SetAside(ctx context.Context, r volumerpc.Ref, role volumerpc.Role, replaced bool) error {
	// A user who replaces data is told that it is set aside.
	home, err := h.volumes.Find(volumes.Ref(r), volumes.Role(role))
	sealed := err == nil && home.Seal.Stamps != ""
	if sealed && !replaced {
		if err = h.demoteSealed(ctx, home); err == nil || ctx.Err() != nil {
			return err
		}
		h.log.InfoContext(ctx, "cannot reuse the volume's data on its former home node as a standby copy; keeping it as a local volume", "volume", r.Name, "err", err)
	}
	return h.setAside(ctx, r, role, replaced)
}

func (h *Host) setAside(ctx context.Context, r volumerpc.Ref, role volumerpc.Role, replaced bool) error {
	ref := volumes.Ref(r)
	return h.changeRole(ctx, ref, volumes.Role(role), func() error {
		// A copy loses its journal with its role. An interrupted sync is therefore finished or discarded
		// first, so that a whole copy is not kept with half of a sync applied.
		if held, err := h.volumes.Find(ref, volumes.Copy); err == nil && role == volumerpc.Copy {
			if _, err = treesync.Recover(held.Data); err != nil {
				return err
			}
		}
		if replaced {
			return h.volumes.SetReplacedAside(ref, volumes.Role(role))
		}
		return h.volumes.SetAside(ref, volumes.Role(role))
	})
}

// Drop implements [volumerpc.Node].
func (h *Host) Drop(ctx context.Context, r volumerpc.Ref, role volumerpc.Role) error {
	ref := volumes.Ref(r)
	return h.changeRole(ctx, ref, volumes.Role(role), func() error {
		held, err := h.volumes.Find(ref, volumes.Copy)
		dropsCopy := err == nil && role == volumerpc.Copy
		last, unread := readLoss(held)
		if mayBePinned := unread != nil || last.Pinned != 0; dropsCopy && mayBePinned {
			// The state before a loss outlives its copy. If it cannot do so alone, both stay.
			if err = h.settle(ref.ID); err != nil {
				return err
			}
			if h.rescue(ctx, ref.ID) != nil {
				return h.volumes.SetAside(ref, volumes.Copy)
			}
		}
		if held, err := h.volumes.Find(ref, volumes.Role(role)); err == nil && held.Role != volumes.Unpacked {
			if err = h.dropPasts(ref.ID); err != nil {
				return err
			}
		}
		return h.volumes.Drop(ref, volumes.Role(role))
	})
}

// changeRole cancels the work on the directory that has a role, waits for its end, and calls change.
func (h *Host) changeRole(ctx context.Context, ref volumes.Ref, role volumes.Role, change func() error) error {
	if _, err := h.volumes.Find(ref, role); err != nil {
		// The request is a repetition, or comes late from a former leader, and must cancel no work.
		// change only reports whether it was carried out before.
		return change()
	}
	concerned := []lane{backingUp, mirroring, sending, receiving}
	if role == volumes.Unpacked {
		concerned = []lane{unpacking}
	}
	return h.alone(ctx, ref.ID, concerned, func() error {
		h.lanes.cancel(ref.ID, joining, errSuperseded)
		h.bases.end(ref.ID, 0)
		return change()
	})
}
