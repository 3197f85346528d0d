package builder

import (
	"context"
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/build"
	"github.com/opencontainers/go-digest"

	"skep/exec/images"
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

// removeUnused removes those of some records that no step uses. It returns [room.ErrKept] if there are none.
func (c *cache) removeUnused(keys ...string) error {
	report, err := c.remove(func(list []build.CacheRecord, _ int64) (unused []string) {
		for _, r := range list {
			if !r.InUse && slices.Contains(keys, r.ID) {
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
	for key, r := range c.records {
		if r.Result.Layer != nil && layers[r.Result.Layer.DiffID] {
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

// worthARerun is the size from which a cache mount is emptied for its own build.
const worthARerun = 16 << 20

// addLayerWithinRoom makes the layer of a step. The disk's owner cannot take the cache mounts of a running build,
// although they are the cheapest loss. So a step that lacks room empties them, and runs again.
func (j *job) addLayerWithinRoom(ctx context.Context, write func(io.Writer) error) (images.Layer, error) {
	l, err := j.work.AddLayer(ctx, write)
	if !errors.Is(err, syscall.ENOSPC) || !j.mayEmptyMounts() {
		return l, err
	}
	j.hasEmptiedMounts = true
	if j.cache.removeUnused(j.largeMounts...) == nil {
		j.warn("the disk is short of room, so this step runs again with empty cache mounts")
	}
	return j.work.AddLayer(ctx, write) // if other builds have the mounts, it may now take dearer spares
}

func (j *job) mayEmptyMounts() bool { return len(j.largeMounts) > 0 && !j.hasEmptiedMounts }

// noteLargeMounts remembers those of a step's cache mounts that are large before it runs.
func (j *job) noteLargeMounts(dirs []string) {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	for key, r := range j.cache.records {
		if r.Size >= worthARerun && slices.Contains(dirs, j.cache.mountDir(key)) {
			j.largeMounts = append(j.largeMounts, key)
		}
	}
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
	if j.mayEmptyMounts() {
		upTo = room.PulledImage // the dearer kinds cannot be had again
	}
	err = j.cfg.Room.Guard(ctx, j.cfg.Dir, upTo, pause, func(ctx context.Context) (err error) {
		code, err = j.follow(ctx, id)
		return err
	})
	return code, err
}
