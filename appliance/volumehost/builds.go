package volumehost

import (
	"context"
	"slices"
	"sync"

	"github.com/containerd/errdefs"

	"skep/exec/volumes"
	"skep/store/errkind"
)

var errCopyNeedsRoom = errkind.Errorf(errdefs.ErrResourceExhausted, "a standby copy on that node needs the disk space: free some space there, and try again")

// stateBuild is an earlier state that is being built as a tree.
type stateBuild struct {
	state earlier
	// yields is set if no task waits for the build, so that a sync may take its room.
	yields bool
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// stateBuilds has the builds that are running. They hold up no sync, so whatever deletes states looks here first.
type stateBuilds struct{ running sync.Map }

func (bs *stateBuilds) run(ctx context.Context, e earlier, yields bool, build func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	b := &stateBuild{state: e, yields: yields, cancel: cancel, done: make(chan struct{})}
	defer close(b.done)
	bs.running.Store(b, nil)
	defer bs.running.Delete(b)
	return build(ctx)
}

func (bs *stateBuilds) all() (all []*stateBuild) {
	for key := range bs.running.Range {
		b, _ := key.(*stateBuild)
		all = append(all, b)
	}
	return all
}

// use reports whether a state of dir is being built.
func (bs *stateBuilds) use(dir volumes.Held) bool {
	return slices.ContainsFunc(bs.all(), func(b *stateBuild) bool { return b.state.of.Data == dir.Data })
}

// giveWay ends a build that yields, waits until its files are deleted, and reports whether it did.
func (bs *stateBuilds) giveWay(ctx context.Context) bool {
	all := bs.all()
	i := slices.IndexFunc(all, func(b *stateBuild) bool { return b.yields })
	if i < 0 {
		return false
	}
	all[i].cancel(errCopyNeedsRoom)
	select {
	case <-all[i].done:
		return true
	case <-ctx.Done():
		return false
	}
}
