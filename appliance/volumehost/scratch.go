package volumehost

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"

	"skep/exec/tasks"
	"skep/exec/volumes"
	"skep/store/labelspec"
	"skep/store/pace"
)

// Scratch space is an empty directory in which a backup is tried out, or a dump is loaded, away from
// the volume's data. It is a local volume, so that it is on the disk for volumes, shows in docker system
// df, and can be mounted in place of the real volume. The container that mounts it has the same name.
const (
	scratchPrefix = "skep-scratch-"
	// roomPoll is how often the disk is looked at while scratch space is in use.
	roomPoll = 100 * time.Millisecond
	// removalTime bounds the removal of a container.
	removalTime = 2 * time.Minute
)

// scratches makes and removes scratch space.
type scratches struct {
	volumes    *volumes.Store
	containers Containers
	log        *slog.Logger
	// inUse has the names of the scratch volumes that are in use.
	inUse sync.Map
}

// withScratch calls use with an empty volume that stands for the volume of, and removes it afterwards.
// The tasks need the disk more, so the context of use ends when hasRoom fails, no matter what has
// filled the disk.
func (sc *scratches) withScratch(ctx context.Context, of string, hasRoom func(context.Context) error, use func(context.Context, tasks.Scratch) error) (err error) {
	s := tasks.Scratch{Name: scratchPrefix + strings.ToLower(rand.Text()[:12]), Replaces: of, Labels: map[string]string{labelspec.Scratch: of}}
	// The name is noted before the volume exists, so that Sweep never takes it for a leftover.
	sc.inUse.Store(s.Name, true)
	defer sc.inUse.Delete(s.Name)
	defer func() { err = errors.Join(err, sc.removeScratch(ctx, s.Name)) }()
	if _, err = sc.volumes.Create(ctx, volume.CreateRequest{Name: s.Name, Labels: s.Labels}); err != nil {
		return err
	}
	if err = sc.volumes.Hold(s.Name, s.Name); err != nil { // against docker volume prune
		return err
	}
	guarded, cancel := context.WithCancelCause(ctx)
	var guard sync.WaitGroup
	defer guard.Wait()
	defer cancel(nil)
	guard.Go(func() {
		for pace.Pause(guarded, roomPoll) == nil {
			if err := hasRoom(guarded); err != nil {
				cancel(err)
			}
		}
	})
	if err = use(guarded, s); err != nil && guarded.Err() != nil {
		return context.Cause(guarded)
	}
	return err
}

// removeScratch removes a scratch volume and its container, also if ctx has ended.
func (sc *scratches) removeScratch(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTime)
	defer cancel()
	if err := sc.containers.Remove(ctx, name, true, true); err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	// The files go first. The store holds its lock while it removes a volume, and would keep all other
	// volumes waiting while it deletes many files.
	entries, _ := os.ReadDir(sc.volumes.Path(name)) // it may not have been made
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(sc.volumes.Path(name), e.Name())); err != nil {
			return err
		}
	}
	sc.volumes.Release(name, name)
	return sc.volumes.Remove(ctx, name, true)
}

// Sweep removes the scratch space and containers that an earlier process of the node has left.
func (sc *scratches) Sweep(ctx context.Context) error {
	all, err := sc.volumes.List(ctx, false)
	for _, v := range all {
		_, inUse := sc.inUse.Load(v.Name)
		// A user's volume could have such a name, so the label must agree, and scratch space has no options.
		isScratch := strings.HasPrefix(v.Name, scratchPrefix) && v.Labels[labelspec.Scratch] != "" && len(v.Options) == 0
		if isScratch && !inUse {
			err = errors.Join(err, sc.removeScratch(ctx, v.Name))
		}
	}
	if err != nil && ctx.Err() == nil {
		sc.log.WarnContext(ctx, "could not remove the scratch space of a backup", "err", err)
	}
	return nil
}
