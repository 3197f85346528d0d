package builder

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/go-digest"

	"skep/exec/room"
	"skep/exec/rootfs"
)

// Spares returns the records of the cache whose removal frees something, the least recently used first.
func (b *Builder) Spares(ctx context.Context) (spares []room.Spare, _ error) {
	for _, r := range b.CacheUsage(ctx) {
		isBusy := r.InUse || b.isBuildingSince(*r.LastUsedAt)
		mayJoinAnImage := isBusy && r.Type != mountType
		if r.Shared || mayJoinAnImage {
			continue
		}
		drop := func(context.Context) error { return b.cache.removeUnused(r.ID) }
		spares = append(spares, room.Spare{Kind: room.BuildCache, Name: r.ID[:12], Used: *r.LastUsedAt, Busy: isBusy, Size: r.Size, Drop: drop})
	}
	return spares, nil
}

// FailedSteps returns the containers that failed builds have left for a look at their files, the oldest first.
func (b *Builder) FailedSteps(ctx context.Context) (spares []room.Spare, _ error) {
	list, err := b.cfg.Containers.List(ctx, true, false)
	for _, c := range slices.Backward(list) {
		created := time.Unix(c.Created+1, 0) // rounded up
		isEndedStep := c.Labels[stepLabel] == c.ImageID && c.State == container.StateExited
		if !isEndedStep || b.isBuildingSince(created) {
			continue
		}
		if found, err := b.cfg.Containers.Inspect(ctx, c.ID, false); err != nil || found.State.ExitCode == 0 && !found.State.OOMKilled {
			continue // the user has asked for it, with --rm=false
		}
		spares = append(spares, room.Spare{
			Kind: room.BuildCache, Name: "failed step " + c.ID[:12], Used: created,
			Measure: func(ctx context.Context) int64 {
				found, _ := b.cfg.Containers.Inspect(ctx, c.ID, true) // one that is gone has no size
				return *cmp.Or(found.SizeRw, new(int64))
			},
			Drop: func(ctx context.Context) error { return b.cfg.Containers.Remove(ctx, c.ID, false, false) },
		})
	}
	return spares, err
}

// removeUnused removes a record, or returns [room.ErrKept] if a step uses it.
func (c *cache) removeUnused(key string) error {
	report, err := c.remove(func(list []build.CacheRecord, _ int64) (unused []string) {
		for _, r := range list {
			if !r.InUse && r.ID == key {
				unused = append(unused, r.ID)
			}
		}
		return unused
	})
	if len(report.CachesDeleted) == 0 && err == nil {
		return room.ErrKept
	}
	return err
}

// isBuildingSince reports whether a running build began before a time. It may hold the layers that were used then.
func (b *Builder) isBuildingSince(t time.Time) bool {
	for _, began := range b.running.Range {
		if at, _ := began.(time.Time); !at.After(t) {
			return true
		}
	}
	return false
}

// forget removes the records of some layers. The file keeps them until the next build, and load skips them.
func (c *cache) forget(layers map[digest.Digest]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked(func(r *record) bool { return r.Result.Layer != nil && layers[r.Result.Layer.DiffID] })
}

func (c *cache) forgetLocked(matches func(*record) bool) {
	for key, r := range c.records {
		if matches(r) {
			r.holder.Close()
			delete(c.records, key)
		}
	}
}

// hasStepOf reports whether a step was made at a time. An image has the time of its last step, to the nanosecond.
func (c *cache) hasStepOf(created time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.records {
		if r.Result.Created.Equal(created) {
			return true
		}
	}
	return false
}

// writing returns the options with which a build writes files. They leave the disk's reserve.
func (j *job) writing(o rootfs.WriteOptions) rootfs.WriteOptions {
	o.Devices = true
	o.Announce = j.meter
	return o
}

// followWithinRoom is follow for a container that must leave the disk's reserve.
func (j *job) followWithinRoom(ctx context.Context, id string) (code int, err error) {
	pause := func(on bool) { // both fail if the container does not run, and then it writes nothing
		if on {
			_ = j.cfg.Containers.Pause(ctx, id)
		} else {
			_ = j.cfg.Containers.Unpause(ctx, id)
		}
	}
	upTo := room.EarlierState
	if j.mounts.mayEmpty() {
		upTo = room.PulledImage // the dearer kinds cannot be had again
	}
	err = j.cfg.Room.Guard(ctx, j.cfg.Dir, id, upTo, pause, func(ctx context.Context) (err error) {
		code, err = j.follow(ctx, id)
		return err
	})
	return code, err
}
