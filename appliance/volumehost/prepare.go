package volumehost

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// Building an earlier state takes time and room, and may fail. A manager therefore has it built before it changes any
// record, while the tasks still run. The result is a local volume, which the activation only renames.

// preparedFor is how long prepared data cannot be discarded. By then the record names it, and protects it.
const preparedFor = time.Minute

var errDataDirGone = errkind.Errorf(errdefs.ErrNotFound, "this node no longer has that data of the volume; run 'skep volume ls --all' to see which data exists")

// Prepare implements [volumerpc.Node].
func (h *history) Prepare(ctx context.Context, key string, clone volumerpc.Ref) (string, error) {
	if clone != (volumerpc.Ref{}) {
		return h.clone(ctx, key, volumes.Ref(clone))
	}
	d, built := h.asideWith(key)
	if !built {
		if err := h.buildForUser(ctx, key, earlier.asAside); err != nil {
			return "", err
		}
	} else if visits := h.volumes.Visits(d.Volume); len(visits) > 0 {
		return "", inUseBy(d, visits[0])
	}
	h.prepared.Store(key, time.Now())
	return key, nil
}

func (h *history) isPrepared(key string) bool {
	stored, _ := h.prepared.Load(key)
	at, ok := stored.(time.Time)
	return ok && time.Since(at) < preparedFor
}

func inUseBy(d volumes.DataDir, v *volumes.Visit) error {
	return errkind.Errorf(errdefs.ErrConflict, "container %.12s has that data mounted as %s: stop it first", v.Container, d.Volume)
}

// clone copies a data directory for a new volume, and returns the key of the copy. The copy has no lineage, so it never
// passes for newer data of the volume that it came from.
func (h *history) clone(ctx context.Context, key string, ref volumes.Ref) (string, error) {
	if !volumes.ValidName(ref.ID) || !volumes.ValidName(ref.Name) {
		return "", errkind.Errorf(errdefs.ErrInvalidArgument, "invalid volume %q with the ID %q", ref.Name, ref.ID)
	}
	as := volumes.Held{Ref: ref}
	cloneKey := volumes.EarlierKey(as.ID, as.Taken)
	d, isDirectory := h.asideWith(key)
	if !isDirectory {
		return cloneKey, h.buildForUser(ctx, key, func(earlier) volumes.Held { return as })
	}
	if d.Role != volumes.Aside {
		return "", errDataDirGone // it has been promoted since
	}
	visits, release, err := h.volumes.HoldStill(d.Volume)
	if err != nil {
		return "", err
	}
	defer release()
	if i := slices.IndexFunc(visits, func(v *volumes.Visit) bool { return v.Writes[d.Volume] }); i >= 0 {
		return "", inUseBy(d, visits[i])
	}
	return cloneKey, h.volumes.AddEarlier(as, false, func(data string) error {
		err := treesync.ReplicaDir(d.Data).CopyTo(ctx, data, h.disk.roomForUser(ctx))
		if now, _ := h.asideWith(key); now.Data != d.Data {
			return errDataDirGone // it was discarded or promoted meanwhile, so the copy may lack files
		}
		return err
	})
}

// buildForUser makes a local volume from the earlier state with a key.
func (h *history) buildForUser(ctx context.Context, key string, as func(earlier) volumes.Held) error {
	states := h.allStates()
	i := slices.IndexFunc(states, func(e earlier) bool { return e.key() == key })
	if i < 0 {
		return errDataDirGone
	}
	e := states[i]
	build := func(ctx context.Context) error {
		return h.build(ctx, e, as(e), treesync.RestoreOptions{Room: h.disk.roomForUser(ctx)})
	}
	return h.builds.run(ctx, e, true, func(ctx context.Context) error {
		if e.of.Role != volumes.Copy {
			return build(ctx)
		}
		// No sync takes this lane on a standby. A change of the copy's role, such as a failover, does, and ends the
		// build.
		return h.lanes.run(ctx, e.of.ID, sending, false, build)
	})
}
