package volumehost

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
	"skep/store/errkind"
	rules "skep/store/volumes"
)

// measureFor is how long one request measures pieces. The rest stay unmeasured.
const measureFor = 15 * time.Second

// Pieces implements [volumerpc.Node].
func (h *Host) Pieces(ctx context.Context, m volumerpc.Measure) (all []rules.Piece) {
	ctx, cancel := context.WithTimeout(ctx, measureFor)
	defer cancel()
	if err := h.Volumes.EndRehearsal(); err != nil {
		h.Logger.WarnContext(ctx, "could not set the volumes of a rehearsal aside", "err", err)
	}
	for _, p := range h.Volumes.Pieces() {
		out := rules.Piece{
			Key: p.Key, Role: rules.Role(p.Role), ID: p.ID, Name: p.Name, Epoch: p.Epoch, Lineage: p.Lineage, Volume: p.Volume,
			Taken: p.Taken, Empty: p.Empty(), Shrinks: h.shrinks(p.Held), Size: unmeasured.Size, Files: unmeasured.Files,
		}
		if p.Role == volumes.Mirror {
			out.Taken = h.mirrors.takenOf(p.ID)
		}
		out.Whole = out.Taken != 0 || p.Volume != ""
		if m.All || m.Name == p.Name {
			if size, last, err := treesync.LastWrite(ctx, p.Data); err == nil {
				out.Size, out.Files, out.Written = size.Size, size.Files, last.UnixNano()
			}
		}
		all = append(all, out)
	}
	return all
}

// release sets aside the piece that is to become a home, unless it is set aside already. If the
// node ends before the piece is the home, a user finds it there. The caller has the lanes of ref.
func (h *Host) release(ctx context.Context, ref volumes.Ref, key string) error {
	pieces := h.Volumes.Pieces()
	i := slices.IndexFunc(pieces, func(p volumes.Piece) bool { return p.Key == key })
	if i < 0 {
		return nil // the activation says so
	}
	switch p := pieces[i]; {
	case p.Role == volumes.Mirror && (p.ID != ref.ID || h.mirrors.takenOf(p.ID) == 0):
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "the mirror of volume %s is no longer of one instant", p.Name)
	case p.Role == volumes.Mirror:
		if err := durable.SyncDisk(p.Data); err != nil {
			return err
		}
		return h.Volumes.SetMirrorAside(p.Ref)
	case p.Role == volumes.Aside, p.Role == volumes.Local, p.ID == ref.ID:
		return nil
	default: // it is of a former swarm
		return h.SetAside(ctx, volumerpc.Ref(p.Ref), volumerpc.Role(p.Role))
	}
}
