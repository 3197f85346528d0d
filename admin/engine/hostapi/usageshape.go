package hostapi

import (
	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"
)

// usageSum is the disk usage of one kind of object, as the API has it from 1.52 on.
type usageSum[T any] struct {
	ActiveCount int64
	Items       []T
	Reclaimable int64
	TotalCount  int64
	TotalSize   int64
}

// sumUsage adds up the items; it returns nil if they were not requested. measure returns
// the bytes that removing an item frees, and whether it is in use.
func sumUsage[T any](items []T, verbose bool, measure func(T) (int64, bool)) *usageSum[T] {
	if items == nil {
		return nil
	}
	sum := &usageSum[T]{TotalCount: int64(len(items))}
	if verbose {
		sum.Items = items
	}
	for _, item := range items {
		size, active := measure(item)
		size = max(size, 0) // -1 is unknown
		sum.TotalSize += size
		if active {
			sum.ActiveCount++
		} else {
			sum.Reclaimable += size
		}
	}
	return sum
}

// usageShape adds the sums for clients from 1.52 on. With verbose, the sums have the lists.
func usageShape(u usageBefore152, minor int, verbose bool) any {
	if minor < 52 {
		return u
	}
	sums := system.DiskUsage{
		ImageUsage:      (*image.DiskUsage)(sumUsage(u.Images, verbose, measureImage)),
		ContainerUsage:  (*container.DiskUsage)(sumUsage(u.Containers, verbose, measureContainer)),
		VolumeUsage:     (*volume.DiskUsage)(sumUsage(u.Volumes, verbose, measureVolume)),
		BuildCacheUsage: (*build.DiskUsage)(sumUsage(u.BuildCache, verbose, measureCache)),
	}
	if sums.ImageUsage != nil {
		sums.ImageUsage.TotalSize = u.LayersSize // with the layers that images share
		sums.ImageUsage.Reclaimable = u.prunable
	}
	if verbose {
		return sums
	}
	return struct {
		usageBefore152
		system.DiskUsage
	}{u, sums}
}

func measureImage(i image.Summary) (int64, bool) { return i.Size - i.SharedSize, i.Containers > 0 }

func measureContainer(c container.Summary) (int64, bool) {
	return c.SizeRw, c.State == container.StateRunning || c.State == container.StatePaused || c.State == container.StateRestarting
}

func measureVolume(v volume.Volume) (int64, bool) { return v.UsageData.Size, v.UsageData.RefCount > 0 }

func measureCache(c build.CacheRecord) (int64, bool) {
	if c.Shared {
		return 0, c.InUse
	}
	return c.Size, c.InUse
}
