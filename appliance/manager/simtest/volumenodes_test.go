package simtest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	"skep/store/volumes"
)

// volumeNodes is how one leader reaches the storage. Requests take time, and get lost before or
// after they were carried out. One that was interrupted may still be carried out.
type volumeNodes struct {
	*storage
	leader string
}

func (n volumeNodes) reaches(node string) bool {
	for _, w := range n.s.workers {
		if w.host+"-1" == node {
			return w.serving.Load() && n.s.cluster.Net.Reaches(n.leader, w.host) && n.s.cluster.Net.Reaches(w.host, n.leader)
		}
	}
	return false
}

func (n volumeNodes) call(ctx context.Context, node string, longest time.Duration, do func() error) (err error) {
	if ctx.Err() != nil || !n.reaches(node) {
		return errdefs.ErrUnavailable
	}
	time.Sleep(time.Millisecond + rand.N(longest))
	if !n.reaches(node) || ctx.Err() != nil && rand.IntN(2) == 0 {
		return errdefs.ErrUnavailable
	}
	n.locked(func() { err = do() })
	if rand.IntN(30) == 0 && !n.reliable.Load() {
		return errdefs.ErrUnavailable
	}
	return err
}

// change is call for a request about one directory with exactly this epoch and role.
func (n volumeNodes) change(ctx context.Context, what, node string, ref volumerpc.Ref, role volumerpc.Role, do func(slot, *directoryOf)) error {
	err := n.call(ctx, node, 100*time.Millisecond, func() error {
		at := slot{node, ref.ID, role == volumerpc.Unpacked}
		d := n.dirs[at]
		switch {
		case d != nil && d.Ref == ref && d.Role == volumerpc.Closed && what == "close":
			return nil
		case d == nil || d.Ref != ref || d.Role != role:
			return errors.New("there is no such directory")
		case !at.unpacked && n.runs(at):
			return errors.New("a container runs")
		}
		do(at, d)
		n.did[what]++
		return nil
	})
	n.s.trace.Log("%s: %s %s %s/%d on %s: %v", n.leader, what, role, ref.Name, ref.Epoch, node, err)
	return err
}

func (n volumeNodes) List(ctx context.Context, node string, _ ...string) (inv volumerpc.Inventory, err error) {
	err = n.call(ctx, node, 50*time.Millisecond, func() error {
		inv.Free = 1 << 30
		if n.s.leases != nil {
			inv.Leases = n.s.leases.of(node).dir.States()
			inv.Shutdown = n.s.leases.of(node).shutdown.Load()
		}
		for at, d := range n.dirs {
			if at.node == node {
				inv.Held = append(inv.Held, d.Held)
			}
		}
		return nil
	})
	time.Sleep(rand.N(200 * time.Millisecond)) // the answer is old when it arrives
	return inv, err
}

func (n volumeNodes) Activate(ctx context.Context, node string, ref volumerpc.Ref, from volumerpc.Source) error {
	origin := from.Origin
	err := n.call(ctx, node, 500*time.Millisecond, func() error { return n.activate(node, ref, origin) })
	n.s.trace.Log("%s: activate %s/%d on %s from %s: %v", n.leader, ref.Name, ref.Epoch, node, origin, err)
	return err
}

// These nodes keep no lineages and no mirrors.
func (volumeNodes) Confirm(context.Context, string, volumerpc.Ref, volumerpc.Seen) error {
	return errdefs.ErrNotImplemented
}

func (volumeNodes) DropMirror(context.Context, string, volumerpc.Ref) error {
	return errdefs.ErrNotImplemented
}

func (n volumeNodes) Close(ctx context.Context, node string, ref volumerpc.Ref) error {
	if time.Now().UnixNano() < n.busyUntil.Load() {
		return errors.New("the volume is in use")
	}
	return n.change(ctx, "close", node, ref, volumerpc.Home, func(_ slot, d *directoryOf) { d.Role = volumerpc.Closed })
}

func (n volumeNodes) Copy(ctx context.Context, r volumerpc.SyncRequest, _ volumerpc.Progress) (res volumerpc.Result, err error) {
	if r.Mode == volumerpc.Dry {
		return res, n.call(ctx, r.To, 500*time.Millisecond, func() error { return nil })
	}
	var sent *directoryOf
	err = n.call(ctx, r.From, 500*time.Millisecond, func() (failed error) {
		sent, failed = n.read(r)
		return failed
	})
	if err == nil && rand.IntN(25) == 0 && !n.reliable.Load() {
		err = errors.New("the disk is full")
	}
	if err == nil {
		res.Taken = sent.Taken
		err = n.call(ctx, r.To, 1500*time.Millisecond, func() error { return n.receive(r, sent) })
	}
	n.s.trace.Log("%s: %s sync of %s/%d from %s to %s: %v", n.leader, r.Mode, r.Name, r.Epoch, r.From, r.To, err)
	return res, err
}

func (n volumeNodes) Demote(ctx context.Context, node string, ref volumerpc.Ref, taken int64) error {
	return n.change(ctx, "demote", node, ref, volumerpc.Closed, func(_ slot, d *directoryOf) { d.Role, d.Taken = volumerpc.Copy, taken })
}

func (n volumeNodes) SetAside(ctx context.Context, node string, ref volumerpc.Ref, role volumerpc.Role, _ bool) error {
	return n.change(ctx, "put aside", node, ref, role, func(at slot, _ *directoryOf) { n.setAside(at) })
}

func (n volumeNodes) Drop(ctx context.Context, node string, ref volumerpc.Ref, role volumerpc.Role) error {
	return n.change(ctx, "drop", node, ref, role, func(at slot, _ *directoryOf) { n.replace(at, nil, "the deletion") })
}

func (n volumeNodes) Backup(ctx context.Context, node string, req volumerpc.BackupRequest) (made *object.Backup, err error) {
	err = n.call(ctx, node, time.Second, func() error {
		d := n.dirs[slot{node: node, volume: req.ID}]
		if d == nil || d.Ref != req.Ref || d.Role != volumerpc.Home {
			return errors.New("there is no such home")
		}
		if d.torn {
			n.s.trace.Violate("the backup of %s is of no one instant", d.Name)
		}
		made = &object.Backup{ID: fmt.Sprint(len(n.backups)), Taken: time.Now().UnixNano(), Size: int64(len(d.data))}
		n.backups = append(n.backups, d.data)
		return nil
	})
	return made, err
}

func (n volumeNodes) Backups(context.Context, string, volumerpc.Repository) (list []object.Backup, err error) {
	for i := range n.backups {
		list = append(list, object.Backup{ID: fmt.Sprint(i)})
	}
	return list, nil
}

func (n volumeNodes) Unpack(ctx context.Context, node string, ref volumerpc.Ref, _ volumerpc.Repository, snapshot string, _ volumerpc.Progress) (volumerpc.Result, error) {
	return volumerpc.Result{}, n.call(ctx, node, 2*time.Second, func() error {
		i, err := strconv.Atoi(snapshot)
		n.dirs[slot{node, ref.ID, true}] = &directoryOf{Held: volumerpc.Held{Ref: ref, Role: volumerpc.Unpacked}, data: n.backups[i]}
		return err
	})
}

func (n volumeNodes) Load(ctx context.Context, node string, req volumerpc.RestoreTest, progress volumerpc.Progress) (volumerpc.Result, error) {
	return n.Unpack(ctx, node, req.Ref, req.Repository, req.Snapshot, progress)
}

func (n volumeNodes) Verify(ctx context.Context, node string, req volumerpc.RestoreTest) (proof volumerpc.Proof, err error) {
	err = n.call(ctx, node, 2*time.Second, func() error {
		if i, invalid := strconv.Atoi(req.Snapshot); invalid != nil || i >= len(n.backups) {
			return errors.New("there is no such backup")
		}
		proof.Backup = object.Backup{ID: req.Snapshot, Series: req.ID, Proved: time.Now().UnixNano()}
		return nil
	})
	return proof, err
}

func (n volumeNodes) DataDirs(ctx context.Context, node string, _ volumerpc.Measure) (all []volumes.DataDir, err error) {
	inv, err := n.List(ctx, node)
	for _, h := range inv.Held {
		all = append(all, volumes.DataDir{Node: node, Role: h.Role, ID: h.ID, Name: h.Name, Epoch: h.Epoch, Whole: h.Whole(), Taken: h.Taken, Size: -1, Files: -1})
	}
	return all, err
}

func (n volumeNodes) Fetch(ctx context.Context, node string, _ *object.Revision) error {
	return n.call(ctx, node, 100*time.Millisecond, func() error { return nil })
}

func (n volumeNodes) Stat(ctx context.Context, node, _ string) (volumerpc.PathKind, error) {
	return volumerpc.PathFile, n.call(ctx, node, 0, func() error { return nil })
}

func (volumeNodes) Clone(context.Context, string, volumerpc.CloneRequest, volumerpc.Progress) error {
	return errdefs.ErrNotImplemented // the simulation deploys no stacks
}

// AwaitChange reports a change within seconds, because the simulated tasks write all the time.
func (n volumeNodes) AwaitChange(ctx context.Context, node string, _ []volumerpc.Ref, _ int64) error {
	return n.call(ctx, node, 5*time.Second, func() error { return nil })
}
