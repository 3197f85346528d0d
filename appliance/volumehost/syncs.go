package volumehost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/descent"
	"skep/store/errkind"
)

// A sync is one transfer from a home to a copy, in one of the modes of [volumerpc.Mode]. The home's node
// runs Send, the other node runs Receive, and the leader relays the bytes.

// note says which state of the volume a whole copy holds. treesync commits it together with the data.
// The volume's metadata are written afterwards, so the note decides after a crash: see [Host.settle].
type note struct {
	Epoch uint64
	Taken int64
	// Lineage may be empty in a stored note; see [descent.Lineage].
	Lineage descent.Lineage `json:",omitempty"`
	// Bare is set if the home was left without data: see [volumes.Held.LeftEmpty].
	Bare bool `json:",omitempty"`
}

func (n note) encode() []byte {
	b, _ := json.Marshal(n) //nolint:errchkjson // numbers and a string always encode
	return b
}

// Receive implements [volumerpc.Node]. It overwrites this node's copy, so it does not rely on the leader
// alone: the sync must pass [descends] first.
func (h *Host) Receive(ctx context.Context, conn io.ReadWriter, r volumerpc.SyncRequest, ready func()) (res volumerpc.Result, err error) {
	ref := volumes.Ref(r.Ref)
	// This comes before the lane is taken, so that a late request cancels no valid sync.
	if err = h.volumes.MayReceive(ref, volumes.Copy); err != nil {
		return res, err
	}
	err = h.lanes.run(ctx, ref.ID, receiving, true, func(ctx context.Context) error {
		held, err := h.prepareCopy(ref, r.Mode)
		if err != nil {
			return err
		}
		if r.Move != "" {
			h.moving.Store(ref.ID, time.Now())
		}
		ready()
		got, err := h.receive(ctx, conn, r, held)
		// A sync that has failed may have committed all the same, so the metadata follow in any case.
		err = errors.Join(err, h.settle(ref.ID))
		if err == nil {
			held, _ = h.volumes.Slot(ref.ID, volumes.Copy)
			res = volumerpc.Result{Taken: held.Taken, Size: got.Size, Files: got.Files}
			h.tendStates(ctx, held, r.Mode, got.Totals)
		}
		return err
	})
	if precedesStop := r.Move != "" && r.Mode == volumerpc.Instant; precedesStop && err == nil {
		res.Preparing = h.bases.holdsUpMove(ctx, ref.ID)
	}
	return res, err
}

// descends refuses a sync whose data may lack writes that a copy has. The leader does not ask for
// such a sync, but its knowledge may be old, and this is the last moment to keep the data.
func descends(encoded []byte, held volumes.Held) error {
	if len(encoded) == 0 {
		return nil // a live sync has no note, and prepareCopy keeps it away from a whole copy
	}
	if held.Taken == 0 || held.Empty() {
		return nil // the copy is unfinished or empty, so no consistent data is replaced
	}
	var sent note
	if err := json.Unmarshal(encoded, &sent); err != nil {
		return fmt.Errorf("read the sync metadata of volume %s: %w", held.Name, err)
	}
	if sent.Lineage == "" || held.Lineage == "" {
		return nil // without both lineages, the check of the epochs in MayReceive has to do
	}
	if !descent.Covers(sent.Lineage, held.Lineage) {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "the copy of volume %s has writes that are missing on the home node, so it is not overwritten", held.Name)
	}
	return nil
}

// receive applies a sync to a copy, and keeps the state that it replaces.
func (h *Host) receive(ctx context.Context, conn io.ReadWriter, r volumerpc.SyncRequest, held volumes.Held) (treesync.Result, error) {
	var sent note
	o := treesync.ReceiveOptions{Dry: r.Mode == volumerpc.Dry, Accept: func(encoded []byte) error {
		_ = json.Unmarshal(encoded, &sent) // a live sync has none, and descends refuses a damaged one
		return descends(encoded, held)
	}}
	o.Keep = &treesync.Keeping{
		GiveWay: func(free int64) bool { return h.freeForSync(ctx, free) },
		Needed: func(before, after treesync.Contents) (bool, error) {
			hadData := before.Files > 0 && !h.copyIsBare(held.ID)
			empties := hadData && (sent.Bare || after.Files == 0)
			return h.pinBeforeLoss(held, moment{held.Taken, before.Totals}, sent.Taken, empties && !r.MayShrink)
		},
	}
	result, err := treesync.Receive(ctx, conn, held.Data, o)
	return result, h.disk.explained(ctx, err)
}

// tendStates rescues and thins the earlier states of a copy. Its sync has succeeded, so a failure here
// is only logged. The next sync tries again.
func (h *history) tendStates(ctx context.Context, held volumes.Held, mode volumerpc.Mode, size treesync.Totals) {
	var err error
	if mode == volumerpc.Instant {
		err = h.tendBase(ctx, held, size) // first, because it reads the states that the others may take away
	}
	err = errors.Join(err, h.rescue(ctx, held.ID))
	if mode == volumerpc.Instant { // in the last sync of a move the tasks are waiting
		err = errors.Join(err, h.thin(ctx, held))
		h.beginJoin(ctx, held, size)
	}
	if err != nil && ctx.Err() == nil {
		h.log.WarnContext(ctx, "could not update the earlier states kept for a volume", "volume", held.Name, "err", err)
	}
}

// copyIsBare reports whether the home had no data when it sent the last sync to this node's copy.
func (h *Host) copyIsBare(id string) bool {
	held, _ := h.volumes.Slot(id, volumes.Copy)
	if held.Role != volumes.Copy {
		return held.LeftEmpty // it is the closed home itself
	}
	var last note
	encoded, err := treesync.Note(held.Data)
	return err == nil && json.Unmarshal(encoded, &last) == nil && last.Bare
}

// prepareCopy returns the directory that a sync writes to, and creates it if there is none.
func (h *Host) prepareCopy(ref volumes.Ref, mode volumerpc.Mode) (volumes.Held, error) {
	if err := h.settle(ref.ID); err != nil {
		return volumes.Held{}, err
	}
	held, err := h.volumes.Receive(ref, volumes.Copy)
	l := knownLoss(held)
	uncommittedLoss := l.Pinned != 0 && held.Taken < l.At
	if err == nil && uncommittedLoss {
		err = writeLoss(held, loss{}) // the sync with that loss has not committed, so the next is checked again
	}
	// A whole copy is the fallback if the home is lost, and a live sync would leave it inconsistent.
	spoilsWholeCopy := mode == volumerpc.Live && held.Taken != 0
	if err == nil && spoilsWholeCopy {
		err = errkind.Errorf(errdefs.ErrFailedPrecondition, "the copy of volume %s is complete, and a sync without a snapshot would make it inconsistent", ref.Name)
	}
	return held, err
}

// settle finishes or discards an interrupted sync on the copy of a volume, and makes the volume's
// metadata agree with treesync's note. The caller holds the lane receiving.
func (h *Host) settle(id string) error {
	held, ok := h.volumes.Slot(id, volumes.Copy)
	if !ok || held.Role != volumes.Copy {
		return nil // the node has nothing of the volume, or is its home
	}
	if !slices.Contains(h.volumes.Present(), held) {
		return nil // the copy's files were deleted or unmounted, and the next sync starts from scratch
	}
	recorded := note{Epoch: held.Epoch, Taken: held.Taken, Lineage: held.Lineage}
	if _, err := os.Lstat(held.Work); errors.Is(err, fs.ErrNotExist) && held.Taken != 0 {
		// A change of role deletes treesync's directory first, and this one was interrupted afterwards.
		// The files are as the metadata say, so the note is made again from those.
		return treesync.Adopt(held.Data, recorded.encode())
	}
	actual := note{Epoch: held.Epoch} // without a note, the copy is not whole
	encoded, err := treesync.Recover(held.Data)
	if err == nil && len(encoded) > 0 {
		err = json.Unmarshal(encoded, &actual)
	}
	actual.Bare = false // only the note has it
	if err != nil || actual == recorded {
		return err
	}
	held.Epoch = max(held.Epoch, actual.Epoch)
	return h.volumes.Copied(held.Ref, actual.Taken, actual.Lineage)
}
