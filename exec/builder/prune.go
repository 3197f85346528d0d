package builder

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"github.com/moby/moby/api/types/build"
	"golang.org/x/sys/unix"

	"skep/exec/buildspec"
)

// After each build the cache is cut to these limits. Layers that images have do not count.
const (
	maxCacheBytes   = 10 << 30
	maxCacheRecords = 5000
)

// mountType is Docker's name for the record of a cache mount.
const mountType = "exec.cachemount"

// CacheUsage returns the records of the cache, the least recently used first.
func (b *Builder) CacheUsage(context.Context) []build.CacheRecord {
	b.cache.mu.Lock()
	defer b.cache.mu.Unlock()
	return b.cache.list()
}

// PruneCache removes records of the cache.
func (b *Builder) PruneCache(_ context.Context, p buildspec.Prune) (build.CachePruneReport, error) {
	return b.cache.remove(func(list []build.CacheRecord, free int64) []string { return planPrune(list, p, free) })
}

// trim cuts the cache to its limits and saves it.
func (c *cache) trim() error {
	_, err := c.remove(planTrim)
	return err
}

func planTrim(list []build.CacheRecord, free int64) []string {
	surplus := max(len(list)-maxCacheRecords, 0)
	return append(planPrune(list[:surplus], buildspec.Prune{All: true}, free),
		planPrune(list[surplus:], buildspec.Prune{MaxUsed: maxCacheBytes}, free)...)
}

// planPrune returns the IDs of the records to remove. free is the space on the disk.
func planPrune(list []build.CacheRecord, p buildspec.Prune, free int64) (ids []string) {
	var used int64
	for _, r := range list {
		if !r.Shared {
			used += r.Size
		}
	}
	for _, r := range list {
		fits := (p.MaxUsed > 0 || p.MinFree > 0) && used <= cmp.Or(p.MaxUsed, used) && free >= p.MinFree
		if fits || p.Reserved > 0 && used <= p.Reserved {
			break
		}
		if r.InUse || r.Shared && !p.All || p.Keep != nil && p.Keep(r) {
			continue
		}
		if ids = append(ids, r.ID); !r.Shared {
			used, free = used-r.Size, free+r.Size
		}
	}
	return ids
}

// list describes the records. A step without a layer counts as shared: its removal frees
// nothing, and the steps after it need it. The caller holds mu.
func (c *cache) list() []build.CacheRecord {
	list, inImages := []build.CacheRecord{}, c.images.Referenced()
	for key, r := range c.records {
		shown := build.CacheRecord{
			ID: key, Type: mountType, Description: r.Description, InUse: r.busy != nil,
			Size: r.Size, CreatedAt: r.Result.Created, LastUsedAt: new(r.Used), UsageCount: r.Uses,
		}
		if r.context {
			shown.Type = "source.local"
		}
		if !r.Mount {
			shown.Type, shown.Shared = "regular", r.Result.Layer == nil || inImages[r.Result.Layer.DiffID]
		}
		list = append(list, shown)
	}
	slices.SortFunc(list, func(a, b build.CacheRecord) int { return a.LastUsedAt.Compare(*b.LastUsedAt) })
	return list
}

// remove removes the records that choose returns. Their files go before the rest is saved, so
// that it works on a full disk.
func (c *cache) remove(choose func(list []build.CacheRecord, free int64) []string) (report build.CachePruneReport, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.records) == 0 {
		return report, nil
	}
	var disk unix.Statfs_t
	if err = unix.Statfs(c.dir, &disk); err != nil {
		return report, os.NewSyscallError("measure free space", err)
	}
	report.CachesDeleted = choose(c.list(), int64(disk.Bavail)*disk.Bsize)
	for _, key := range report.CachesDeleted {
		r := c.records[key]
		if r.Mount {
			err = errors.Join(err, os.RemoveAll(c.mountDir(key)))
			report.SpaceReclaimed += uint64(r.Size)
		}
		r.holder.Close()
		delete(c.records, key)
	}
	freed, sweepErr := c.images.Sweep()
	report.SpaceReclaimed += uint64(freed)
	return report, errors.Join(err, sweepErr, c.save())
}
