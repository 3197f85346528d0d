package volumehost

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
	"skep/store/pace"
)

// sender is the home's side of a sync.
type sender struct {
	volumes   *volumes.Store
	lanes     *lanes
	disk      *disk
	mirrors   *mirrors
	leases    *leases
	log       *slog.Logger
	instants  instants
	receivers receivers
	// watched counts the running calls of AwaitChange.
	watched atomic.Int64
}

// Send implements [volumerpc.Node].
func (sn *sender) Send(ctx context.Context, conn io.ReadWriter, r volumerpc.SyncRequest, progress volumerpc.Progress) error {
	o := treesync.SendOptions{Source: fmt.Sprint(r.From, "/", r.ID, "/", r.Epoch), Rate: r.Rate, Progress: progress}
	switch r.Mode {
	case volumerpc.Live, volumerpc.Dry:
		return sn.sendLive(ctx, conn, r, o)
	case volumerpc.Instant:
		return sn.sendInstant(ctx, conn, r, o)
	case volumerpc.Final:
		return sn.sendFinal(ctx, conn, r, o)
	default:
		return errkind.Errorf(errdefs.ErrInvalidArgument, "unknown mode %q", r.Mode)
	}
}

// sendLive reads the open home while its tasks write. Without a note, the copy does not count as whole.
func (sn *sender) sendLive(ctx context.Context, conn io.ReadWriter, r volumerpc.SyncRequest, o treesync.SendOptions) error {
	o.Live = true
	return sn.lanes.onHome(ctx, r.Ref, volumes.Home, sending, func(ctx context.Context, home volumes.Held) error {
		err := sn.volumes.Observe(home.Ref)
		if err == nil {
			_, err = treesync.Send(ctx, conn, home.Data, o)
		}
		return err
	})
}

// sendInstant reads a snapshot, and holds no lane meanwhile. It takes one unless that of the sync's group is there.
func (sn *sender) sendInstant(ctx context.Context, conn io.ReadWriter, r volumerpc.SyncRequest, o treesync.SendOptions) (err error) {
	s := sn.instants.claim(r.At, r.Ref)
	if s == nil {
		stop := sn.mirrors.reportSnapshots(ctx, r, o.Progress)
		s, err = sn.snapshotGroup(ctx, r)
		if stop(); err != nil {
			return err
		}
	}
	defer sn.instants.sent(s.note.Taken)
	o.View, o.Note = s.view, s.note.encode()
	err = s.use(ctx, func(ctx context.Context) error {
		_, err := treesync.Send(ctx, conn, s.home.Data, o)
		return err
	})
	return asExhausted(sn.receivers.noteSync(s, r.To, err))
}

// reportSnapshots shows progress while the mirrors of a sync are worked on, also for a backup that it waits for. The
// leader ends a sync without progress, and cannot know how long a snapshot needs: the volume may just have been filled.
func (m *mirrors) reportSnapshots(ctx context.Context, r volumerpc.SyncRequest, progress volumerpc.Progress) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	work := func() (sum int64) {
		for _, ref := range append([]volumerpc.Ref{r.Ref}, r.With...) {
			if mirror := m.opened(ref.ID); mirror != nil {
				sum += mirror.Work()
			}
		}
		return sum
	}
	before := work()
	go func() { // ends with stop
		for progress != nil && pace.Pause(ctx, time.Second) == nil {
			if now := work(); now != before {
				before = now
				progress(0, 0)
			}
		}
	}()
	return stop
}

// sendFinal reads a closed home. No task can write any more, so it is consistent.
func (sn *sender) sendFinal(ctx context.Context, conn io.ReadWriter, r volumerpc.SyncRequest, o treesync.SendOptions) error {
	send := func(ctx context.Context) error {
		return sn.lanes.onHome(ctx, r.Ref, volumes.Closed, sending, func(ctx context.Context, home volumes.Held) error {
			// The copy becomes equal to the closed home, so it gets the same lineage.
			o.Note = note{Epoch: r.Epoch, Taken: sn.instants.ofMove(r.Move, home), Lineage: home.Lineage, Bare: home.LeftEmpty}.encode()
			_, err := treesync.Send(ctx, conn, home.Data, o)
			return err
		})
	}
	if _, err := sn.volumes.Find(volumes.Ref(r.Ref), volumes.Closed); err != nil || sn.mirrors.opened(r.ID) == nil {
		return send(ctx) // A late request cancels no snapshot.
	}
	return sn.lanes.run(ctx, r.ID, mirroring, true, func(ctx context.Context) error {
		o.Mirror = sn.mirrors.opened(r.ID)
		defer sn.mirrors.noteMiss(ctx, volumes.Ref(r.Ref), o.Mirror)
		return send(ctx)
	})
}
