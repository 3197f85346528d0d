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

// loadReserve is the disk space that must stay free while a dump is loaded. It is small, because a database that has
// filled most of its disk must be restorable on a disk of the same size.
const loadReserve = 64 << 20

// Load implements [volumerpc.Node]. It restores a dump by feeding it to a separate container of the
// service, on scratch space. Tasks and clients therefore never see a database that is half loaded, and a
// failure leaves the volume as it was.
func (rs *restorer) Load(ctx context.Context, req volumerpc.RestoreTest, progress volumerpc.Progress) (res volumerpc.Result, err error) {
	if err = rs.volumes.MayReceive(volumes.Ref(req.Ref), volumes.Unpacked); err != nil {
		return res, err
	}
	t := &restoreTest{restorer: rs, RestoreTest: req, progress: progress}
	attempt := func(ctx context.Context, scratch tasks.Scratch) (err error) {
		if err = t.load(ctx, scratch); err == nil {
			res, err = t.keepLoaded(ctx, rs.volumes.Path(scratch.Name))
		}
		return err
	}
	const preempt = true // this request cancels an earlier restore of the volume
	err = rs.lanes.run(ctx, req.ID, unpacking, preempt, func(ctx context.Context) error {
		return t.open(ctx, func(ctx context.Context) error { return t.tryWithRetry(ctx, t.roomToLoad, attempt) })
	})
	return res, withKind(err)
}

// roomToLoad is called regularly during a load, and returns an error if the reserve is used up. The database goes on
// writing while spare data is deleted (room.go), so the deletion begins early, at twice the reserve.
func (t *restoreTest) roomToLoad(ctx context.Context) error {
	if t.disk.makeRoom(ctx, t.ID, loadReserve, loadReserve) == nil {
		return nil
	}
	return t.disk.makeRoom(ctx, t.ID, 1, loadReserve)
}

func (t *restoreTest) loader() command { return command{what: "the restore command", text: t.Restore} }

// load runs the service on scratch space, feeds it the dump, and stops it, so that the files are at rest.
func (t *restoreTest) load(ctx context.Context, scratch tasks.Scratch) error {
	s, err := t.start(ctx, scratch)
	if err != nil {
		return err
	}
	if err = t.feed(ctx, s, t.loader(), true); err != nil {
		return err
	}
	// The command may have succeeded although the service's program has died.
	if err = s.Ended(ctx); err != nil {
		return err
	}
	if err = s.Stop(ctx); err != nil {
		return err
	}
	return t.containers.Remove(ctx, s.ID, true, true)
}

// keepLoaded moves dir, the scratch space with the loaded database, into the volume's directory for an unpacked
// backup. The leader then activates that directory in place of the volume's data.
func (t *restoreTest) keepLoaded(ctx context.Context, dir string) (volumerpc.Result, error) {
	ref := volumes.Ref(t.Ref)
	taken := t.snapshot.Time.UnixNano()
	size, err := treesync.Measure(ctx, dir)
	if err != nil {
		return volumerpc.Result{}, err
	}
	if size.Files == 0 {
		// The restore would replace the volume's data with an empty directory.
		return volumerpc.Result{}, errors.New("the restore command left no file in the volume: it has to read the dump from its standard input")
	}
	held, err := t.volumes.Receive(ref, volumes.Unpacked)
	if err != nil {
		return volumerpc.Result{}, err
	}
	if err = unix.Rename(dir, held.Data); err == nil { // It replaces only an empty directory.
		err = durable.SyncDisk(held.Data)
	}
	if err != nil {
		// Only the directory that Receive has just made is deleted. The backup still has the dump.
		return volumerpc.Result{}, errors.Join(fmt.Errorf("keep the loaded data: %w", err), t.volumes.Drop(ref, volumes.Unpacked))
	}
	return volumerpc.Result{Taken: taken, Size: size.Size, Files: size.Files}, t.volumes.Received(ref, volumes.Unpacked, taken)
}
