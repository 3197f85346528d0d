package containers

import (
	"context"
	"path/filepath"
	"slices"

	"skep/exec/reexec"
	"skep/exec/rootfs"
)

// fillVolumes gives a new container's empty volumes the files of its image, whose layers are lower.
// Volumes with mount options and subpaths are left to the start, which mounts them.
func (e *Engine) fillVolumes(ctx context.Context, r *record, lower []string) error {
	bottom := e.bottomLayer(r.ID)
	job := &reexec.Root{Lower: append(slices.Clone(lower), bottom)}
	for i, p := range r.Mounts {
		if p.Fill && p.Subpath == "" && e.cfg.Volumes.IsDirectory(p.Volume) {
			job.CopyUp = append(job.CopyUp, e.copyUp(r, p, true))
			r.Mounts[i].Fill = false
		}
	}
	if len(job.CopyUp) == 0 || len(lower) == 0 {
		return nil
	}
	at := filepath.Join(e.dir(r.ID), "rootfs")
	root, err := rootfs.Mount(ctx, at, func() error { return job.Mount(at) })
	if err != nil {
		return err
	}
	return root.Close()
}

// copyUp returns the job that fills a volume. plain is set for one without mount options.
func (e *Engine) copyUp(r *record, p mountPoint, plain bool) reexec.CopyUp {
	staging := e.cfg.Volumes.Staging(p.Volume)
	c := reexec.CopyUp{Volume: e.volumeSource(r, p), Target: p.Mount.Target, Lock: filepath.Dir(staging), IfWritable: p.Mount.ReadOnly}
	if plain && p.Subpath == "" {
		c.Staging = staging
	}
	return c
}
