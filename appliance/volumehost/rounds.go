package volumehost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// note says what a whole copy shows. treesync commits it with the data, and the volume's metadata
// follow: see [Host.settle].
type note struct {
	Epoch uint64
	Taken int64
}

func (n note) encode() []byte { return fmt.Appendf(nil, `{"Epoch":%d,"Taken":%d}`, n.Epoch, n.Taken) }

// Send implements [volumerpc.Node].
func (h *Host) Send(ctx context.Context, conn io.ReadWriter, r volumerpc.Round, progress volumerpc.Progress) error {
	role, l := volumes.Home, sending
	switch r.Mode {
	case volumerpc.Live:
	case volumerpc.Instant:
		l = mirroring
	case volumerpc.Final:
		role = volumes.Closed
	default:
		return errkind.Errorf(errdefs.ErrInvalidArgument, "unknown mode %q", r.Mode)
	}
	return h.onHome(ctx, r.Ref, role, l, func(ctx context.Context, home volumes.Held) (err error) {
		dir, taken := home.Data, time.Now()
		if r.Mode == volumerpc.Instant {
			if dir, taken, err = h.snapshot(ctx, home, r.MaxPause); err != nil {
				return err
			}
		}
		o := treesync.SendOptions{Source: fmt.Sprint(r.From, "/", r.ID, "/", r.Epoch), Live: r.Mode == volumerpc.Live, Rate: r.Rate, Progress: progress}
		if !o.Live {
			o.Note = note{Epoch: r.Epoch, Taken: taken.UnixNano()}.encode()
		}
		_, err = treesync.Send(ctx, conn, dir, o)
		return err
	})
}

// onHome calls work in a lane, if the disk has the home before and after the wait for it. Rounds
// that read the home itself are those of a move, and the last replaces the others.
func (h *Host) onHome(ctx context.Context, ref volumerpc.Ref, role volumes.Role, l lane, work func(context.Context, volumes.Held) error) error {
	if _, err := h.Volumes.Find(volumes.Ref(ref), role); err != nil {
		return err
	}
	return h.lanes.run(ctx, ref.ID, l, l == sending, func(ctx context.Context) error {
		home, err := h.Volumes.Find(volumes.Ref(ref), role)
		if err != nil {
			return err
		}
		return work(ctx, home)
	})
}

// snapshot brings the mirror of a home to one instant. The caller has the lane for mirroring.
func (h *Host) snapshot(ctx context.Context, home volumes.Held, maxPause time.Duration) (dir string, taken time.Time, err error) {
	parent, now := h.Volumes.Mirror(home.ID), time.Now()
	if err = errors.Join(os.MkdirAll(parent, 0o700), os.Chtimes(parent, now, now)); err != nil {
		return "", taken, err
	}
	dir = filepath.Join(parent, "data")
	thaw := func() error { return nil }
	taken, err = treesync.Snapshot(ctx, home.Data, dir, func(ctx context.Context) (func(), error) {
		end, failed := h.Containers.Freeze(ctx, home.Name)
		if failed != nil {
			return nil, failed
		}
		thaw = end
		return func() { _ = end() }, nil // its error is read below
	}, maxPause)
	if err = errors.Join(err, thaw()); errors.Is(err, treesync.ErrNoRoom) {
		err = errors.Join(err, h.Volumes.DropMirror(home.ID)) // the tasks need the room more
	}
	return dir, taken, err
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
		got, failed := treesync.Receive(ctx, conn, held.Data, treesync.ReceiveOptions{})
		if failed = errors.Join(failed, h.settle(ref.ID)); failed == nil {
			held, _ = h.Volumes.Slot(ref.ID, volumes.Copy)
			res = volumerpc.Result{Taken: held.Taken, Size: got.Size, Files: got.Files}
		}
		return failed
	})
	return res, err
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
	was := note{Epoch: held.Epoch, Taken: held.Taken}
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
	return h.Volumes.Received(held.Ref, volumes.Copy, is.Taken)
}
