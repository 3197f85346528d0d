package volumehost

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"skep/appliance/wire/volumerpc"
	"skep/exec/tasks"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
)

// loadReserve is the space that a dump's load leaves free. A database that has filled most of its disk
// must come back on a disk of the same size.
const loadReserve = 64 << 20

// Load implements [volumerpc.Node]. The service reads the dump apart from its tasks and clients, so
// those never see a database that is half loaded, and a failure leaves the volume as it was.
func (h *Host) Load(ctx context.Context, req volumerpc.Trial, progress volumerpc.Progress) (res volumerpc.Result, err error) {
	if err = h.Volumes.MayReceive(volumes.Ref(req.Ref), volumes.Unpacked); err != nil {
		return res, err
	}
	t := &trial{Host: h, Trial: req, progress: progress}
	err = h.lanes.run(ctx, req.ID, unpacking, true, func(ctx context.Context) error {
		return t.open(ctx, func(ctx context.Context) error {
			return t.twice(ctx, loadReserve, func(ctx context.Context, scratch tasks.Scratch) (failed error) {
				if failed = t.load(ctx, scratch); failed == nil {
					res, failed = t.keepLoaded(ctx, h.Volumes.Path(scratch.Name))
				}
				return failed
			})
		})
	})
	return res, withKind(err)
}

func (t *trial) loader() command { return command{what: "the restore command", text: t.Restore} }

func (t *trial) load(ctx context.Context, scratch tasks.Scratch) error {
	s, err := t.start(ctx, scratch)
	if err != nil {
		return err
	}
	if err = t.feed(ctx, s, t.loader(), true); err != nil {
		return err
	}
	if err = s.Ended(ctx); err != nil {
		return err
	}
	if err = s.Stop(ctx); err != nil {
		return err
	}
	return t.Containers.Remove(ctx, s.ID, true, true)
}

// keepLoaded makes the files in dir the unpacked backup of the volume.
func (t *trial) keepLoaded(ctx context.Context, dir string) (volumerpc.Result, error) {
	ref, taken := volumes.Ref(t.Ref), t.snapshot.Time.UnixNano()
	size, err := treesync.Measure(ctx, dir)
	if err != nil {
		return volumerpc.Result{}, err
	}
	if size.Files == 0 {
		return volumerpc.Result{}, errors.New("the restore command left no file in the volume: it has to read the dump from its standard input")
	}
	held, err := t.Volumes.Receive(ref, volumes.Unpacked)
	if err != nil {
		return volumerpc.Result{}, err
	}
	if err = unix.Rename(dir, held.Data); err == nil { // It replaces only an empty directory.
		err = durable.SyncDisk(held.Data)
	}
	if err != nil {
		return volumerpc.Result{}, errors.Join(fmt.Errorf("keep the loaded data: %w", err), t.Volumes.Drop(ref, volumes.Unpacked))
	}
	return volumerpc.Result{Taken: taken, Size: size.Size, Files: size.Files}, t.Volumes.Received(ref, volumes.Unpacked, taken)
}
