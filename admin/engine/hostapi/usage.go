package hostapi

import (
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/system"

	"skep/admin/engine/httpapi"
)

func (a *SystemAPI) diskUsage(w http.ResponseWriter, r *http.Request) error {
	types := r.URL.Query()["type"]
	for _, t := range types {
		switch system.DiskUsageObject(t) {
		case system.ContainerObject, system.ImageObject, system.VolumeObject, system.BuildCacheObject:
		default:
			return httpapi.Invalid("unknown object type: %s", t)
		}
	}
	wants := func(t system.DiskUsageObject) bool {
		return len(types) == 0 || httpapi.Minor(r) < 42 || slices.Contains(types, string(t))
	}
	ctx := r.Context()
	var u usageBefore152
	containers, err := a.Containers.List(ctx, true, wants(system.ContainerObject))
	if err != nil {
		return err
	}
	if wants(system.ContainerObject) {
		u.Containers = []container.Summary{}
		for _, c := range containers {
			u.Containers = append(u.Containers, summaryShape(c, httpapi.Minor(r)))
		}
	}
	if wants(system.ImageObject) {
		images, err := a.Images.DiskUsage(ctx)
		if err != nil {
			return err
		}
		u.LayersSize = images.TotalSize
		u.prunable = images.Reclaimable
		u.Images = withContainers(slices.Clone(images.Items), containers)
		if httpapi.Minor(r) < 52 { // such a client would call an image reclaimable that only a service needs
			for i, item := range images.Items {
				u.Images[i].Containers = max(u.Images[i].Containers, item.Containers)
			}
		}
	}
	if wants(system.VolumeObject) {
		if u.Volumes, err = a.Volumes.volumeUsage(ctx); err != nil {
			return err
		}
	}
	if wants(system.BuildCacheObject) {
		u.BuildCache = httpapi.Listed(a.Builder.CacheUsage(ctx))
		if httpapi.Minor(r) < 42 {
			u.BuilderSize = new(int64)
			for _, c := range u.BuildCache {
				*u.BuilderSize += c.Size
			}
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, usageShape(u, httpapi.Minor(r), httpapi.Flag(r, "verbose")))
}

// withContainers returns the images with the number of containers that use each.
func withContainers(list []image.Summary, containers []container.Summary) []image.Summary {
	for i := range list {
		s := &list[i]
		s.Containers = 0
		for _, c := range containers {
			if c.ImageID == s.ID {
				s.Containers++
			}
		}
		s.SharedSize = max(s.SharedSize, 0)
	}
	return httpapi.Listed(list)
}
