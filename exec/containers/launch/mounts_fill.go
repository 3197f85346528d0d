package launch

import (
	"context"
	"path/filepath"
	"slices"

	"skep/exec/containers/record"
	"skep/exec/reexec"
	"skep/exec/rootfs"
)

// FillVolumes gives a new container's empty volumes the files of its image, whose layers are lower.
// Volumes with mount options and subpaths are left to the start, which mounts them.
func (mt *Mounter) FillVolumes(ctx context.Context, r *record.Container, lower []string) error {
	bottom := mt.Dirs.BottomLayer(r.ID)
	job := &reexec.Root{Lower: append(slices.Clone(lower), bottom)}
	for i, p := range r.Mounts {
		if p.Fill && p.Subpath == "" && mt.Volumes.IsDirectory(p.Volume) {
			job.CopyUp = append(job.CopyUp, mt.copyUp(r, p, true))
			r.Mounts[i].Fill = false
		}
	}
	if len(job.CopyUp) == 0 || len(lower) == 0 {
		return nil
	}
	at := filepath.Join(mt.Dirs.Dir(r.ID), "rootfs")
	root, err := rootfs.Mount(ctx, at, func() error { return job.Mount(at) })
	if err != nil {
		return err
	}
	return root.Close()
}

// copyUp returns the job that fills a volume. plain is set for one without mount options.
func (mt *Mounter) copyUp(r *record.Container, p record.Mount, plain bool) reexec.CopyUp {
	staging := mt.Volumes.Staging(p.Volume)
	c := reexec.CopyUp{Volume: mt.volumeSource(r, p), Target: p.Mount.Target, Lock: filepath.Dir(staging), IfWritable: p.Mount.ReadOnly}
	if plain && p.Subpath == "" {
		c.Staging = staging
	}
	return c
}
