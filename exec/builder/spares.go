package builder

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/build"
	"github.com/opencontainers/go-digest"

	"skep/exec/room"
	"skep/exec/rootfs"
)

// Spares returns the records of the cache whose removal frees something, the least recently used first.
func (b *Builder) Spares(ctx context.Context) (spares []room.Spare, _ error) {
	for _, r := range b.CacheUsage(ctx) {
		if r.InUse || r.Shared || b.isBuildingSince(*r.LastUsedAt) {
			continue
		}
		drop := func(context.Context) error {
			report, err := b.cache.remove(func(list []build.CacheRecord, _ int64) []string {
				if slices.ContainsFunc(list, func(now build.CacheRecord) bool { return now.ID == r.ID && !now.InUse }) {
					return []string{r.ID}
				}
				return nil
			})
			if len(report.CachesDeleted) == 0 && err == nil {
				return room.ErrKept
			}
			return err
		}
		spares = append(spares, room.Spare{Kind: room.BuildCache, Name: r.ID[:12], Used: *r.LastUsedAt, Size: r.Size, Drop: drop})
	}
	return spares, nil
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

// followWithinRoom is follow for a container that must leave the disk's reserve.
func (j *job) followWithinRoom(ctx context.Context, id string) (code int, err error) {
	pause := func(on bool) { // both fail if the container does not run, and then it writes nothing
		if on {
			_ = j.cfg.Containers.Pause(ctx, id)
		} else {
			_ = j.cfg.Containers.Unpause(ctx, id)
		}
	}
	err = j.cfg.Room.Guard(ctx, j.cfg.Dir, pause, func(ctx context.Context) (err error) {
		code, err = j.follow(ctx, id)
		return err
	})
	return code, err
}
