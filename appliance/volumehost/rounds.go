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
	rules "skep/store/volumes"
)

// note says what a whole copy shows. treesync commits it with the data, and the volume's metadata
// follow: see [Host.settle].
type note struct {
	Epoch uint64
	Taken int64
	// Lineage is empty if an earlier version has sent the data.
	Lineage descent.Lineage `json:",omitempty"`
}

func (n note) encode() []byte {
	b, _ := json.Marshal(n) //nolint:errchkjson // numbers and a string always encode
	return b
}

// Send implements [volumerpc.Node].
func (h *Host) Send(ctx context.Context, conn io.ReadWriter, r volumerpc.Round, progress volumerpc.Progress) error {
	role, l := volumes.Home, sending
	switch r.Mode {
	case volumerpc.Live, volumerpc.Dry:
	case volumerpc.Instant:
		l = mirroring
	case volumerpc.Final:
		role = volumes.Closed
	default:
		return errkind.Errorf(errdefs.ErrInvalidArgument, "unknown mode %q", r.Mode)
	}
	return h.onHome(ctx, r.Ref, role, l, func(ctx context.Context, home volumes.Held) (err error) {
		dir := home.Data
		o := treesync.SendOptions{Source: fmt.Sprint(r.From, "/", r.ID, "/", r.Epoch), Rate: r.Rate, Progress: progress}
		switch r.Mode {
		case volumerpc.Instant:
			o.Original = home.Data
			if dir, o.Note, err = h.handOut(ctx, home, r.MaxPause); err != nil {
				return err
			}
		case volumerpc.Final:
			o.Note = note{Epoch: r.Epoch, Taken: time.Now().UnixNano(), Lineage: home.Lineage}.encode()
		default:
			o.Live = true
		}
		_, err = treesync.Send(ctx, conn, dir, o)
		return err
	})
}

// handOut takes a snapshot for a copy, and returns its directory and its note.
func (h *Host) handOut(ctx context.Context, home volumes.Held, maxPause time.Duration) (dir string, encoded []byte, err error) {
	dir, taken, err := h.snapshot(ctx, home, maxPause)
	if err != nil {
		return "", nil, err
	}
	n := note{Epoch: home.Epoch, Taken: taken.UnixNano()}
	n.Lineage, err = h.Volumes.HandOut(home.Ref, n.Taken)
	return dir, n.encode(), err
}

// onHome calls work in a lane, if the disk has the home before and after the wait for it. Rounds
// that read the home itself are those of a move, and the last replaces the others.
func (h *Host) onHome(ctx context.Context, ref volumerpc.Ref, role volumes.Role, l lane, work func(context.Context, volumes.Held) error) error {
	if _, err := h.Volumes.Find(volumes.Ref(ref), role); err != nil {
		return err
	}
	return h.lanes.run(ctx, ref.ID, l, l == sending, func(ctx context.Context) error {
		home, err := h.Volumes.Find(volumes.Ref(ref), role)
		if err == nil {
			err = h.mayGiveAway(home)
		}
		if err != nil {
			return err
		}
		return work(ctx, home)
	})
}

// mayGiveAway refuses to copy, back up or close a home that the leader has not compared with its
// copies. The leader asks for that only if it has not yet noticed that this node has restarted.
func (h *Host) mayGiveAway(home volumes.Held) error {
	if home.Role == volumes.Home && !h.Volumes.Confirmed(home) {
		return errkind.Errorf(volumerpc.ErrUnconfirmed, "the leader has not yet confirmed that no other node has newer data of volume %s", home.Name)
	}
	return nil
}

// Receive implements [volumerpc.Node].
func (h *Host) Receive(ctx context.Context, conn io.ReadWriter, r volumerpc.Round, ready func()) (res volumerpc.Result, err error) {
	ref := volumes.Ref(r.Ref)
	if err = h.Volumes.MayReceive(ref, volumes.Copy); err != nil {
		return res, err
	}
	err = h.lanes.run(ctx, ref.ID, receiving, true, func(ctx context.Context) error {
		held, failed := h.prepareCopy(ref, r.Mode)
		if failed != nil {
			return failed
		}
		ready()
		got, failed := treesync.Receive(ctx, conn, held.Data, treesync.ReceiveOptions{
			Dry:     r.Mode == volumerpc.Dry,
			Accept:  func(encoded []byte) error { return descends(encoded, held) },
			Approve: func(c treesync.Change) error { return h.approve(r, c) },
		})
		if failed = errors.Join(failed, h.settle(ref.ID)); failed == nil {
			held, _ = h.Volumes.Slot(ref.ID, volumes.Copy)
			res = volumerpc.Result{Taken: held.Taken, Size: got.Size, Files: got.Files}
		}
		return failed
	})
	return res, err
}

// descends refuses a round whose data may lack writes that a copy has. The leader does not ask for
// such a round, but its knowledge may be old, and this is the last moment to keep the data.
func descends(encoded []byte, held volumes.Held) error {
	if len(encoded) == 0 || held.Taken == 0 || held.Empty() {
		return nil // it replaces no files of one instant
	}
	var sent note
	if err := json.Unmarshal(encoded, &sent); err != nil {
		return fmt.Errorf("read the note of volume %s: %w", held.Name, err)
	}
	if sent.Lineage == "" || held.Lineage == "" {
		return nil // an earlier version keeps none, so the epochs have decided
	}
	if !descent.Covers(sent.Lineage, held.Lineage) {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "the copy of volume %s has writes that its home lacks, so it is not replaced", held.Name)
	}
	return nil
}

// approve refuses a round in which a copy would lose most of its files. Somebody may have
// deleted them by mistake, and the copy is then the only way back.
func (h *Host) approve(r volumerpc.Round, c treesync.Change) error {
	if r.MayShrink || !rules.LosesMost(c.Before, c.After, c.Kept) {
		h.shrinking.Delete(r.ID)
		return nil
	}
	h.shrinking.Store(r.ID, true)
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "the copy has %d files and the home only %d, so the copy is kept as it is: see skep volume promote %s", c.Before, c.After, r.Name)
}

func (h *Host) prepareCopy(ref volumes.Ref, mode volumerpc.Mode) (volumes.Held, error) {
	if err := h.settle(ref.ID); err != nil {
		return volumes.Held{}, err
	}
	held, err := h.Volumes.Receive(ref, volumes.Copy)
	if err == nil && mode == volumerpc.Live && held.Taken != 0 {
		err = errkind.Errorf(errdefs.ErrFailedPrecondition, "the copy of volume %s is whole, and a live round would spoil it", ref.Name)
	}
	return held, err
}

// settle finishes an interrupted round on the copy of a volume, if there is one, and makes its
// metadata say what it shows. The caller has the lane for receiving.
func (h *Host) settle(id string) error {
	held, ok := h.Volumes.Slot(id, volumes.Copy)
	if !ok || held.Role != volumes.Copy || !slices.Contains(h.Volumes.Present(), held) {
		return nil
	}
	was := note{Epoch: held.Epoch, Taken: held.Taken, Lineage: held.Lineage}
	if _, err := os.Lstat(held.Work); errors.Is(err, fs.ErrNotExist) && held.Taken != 0 {
		return treesync.Adopt(held.Data, was.encode()) // a change of its role was interrupted
	}
	is := note{Epoch: held.Epoch}
	b, err := treesync.Recover(held.Data)
	if err == nil && len(b) > 0 {
		err = json.Unmarshal(b, &is)
	}
	if err != nil || is == was {
		return err
	}
	held.Epoch = max(held.Epoch, is.Epoch)
	return h.Volumes.Copied(held.Ref, is.Taken, is.Lineage)
}
