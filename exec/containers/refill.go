package containers

// A task gets the anonymous volumes of the previous one, because they may hold a database. But some images have their
// code below a VOLUME, and an update must deliver that. So a volume that still has exactly an image's files gets those
// of the task's image.

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/containers/record"
	"skep/exec/containers/seed"
	"skep/exec/rootfs"
	"skep/exec/taskerr"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// refiller refills the anonymous volumes of tasks.
type refiller struct {
	dirs    record.Dirs
	images  Images
	volumes *volumes.Store
	index   *index
}

// refill is for a container that has entered its volumes, and is about to start.
func (f refiller) refill(ctx context.Context, r *record.Container) error {
	for _, m := range r.Mounts {
		if !followsImage(r, m) || !f.volumes.IsDirectory(m.Volume) {
			continue
		}
		if err := f.refillVolume(ctx, r, m); err != nil {
			return fmt.Errorf("give the volume at %s the files of the image: %w", m.Point.Destination, err)
		}
	}
	return nil
}

// followsImage reports whether a mount is an anonymous volume of a task, or the swarm volume in its place.
func followsImage(r *record.Container, m record.Mount) bool {
	target := m.Point.Destination
	if m.Volume == "" || !m.Point.RW || m.Subpath != "" || !r.IsTask() {
		return false
	}
	isNoCopy := slices.ContainsFunc(r.Host.Mounts, func(given mount.Mount) bool {
		return path.Clean(given.Target) == target && given.VolumeOptions != nil && given.VolumeOptions.NoCopy
	})
	isAnonymous := m.Anonymous || slices.Contains(r.Extra.StandIns, m.Volume)
	return isAnonymous && !isNoCopy
}

func (f refiller) refillVolume(ctx context.Context, r *record.Container, m record.Mount) error {
	dir := f.volumes.Path(m.Volume)
	if (volumes.Held{Data: dir}).Empty() {
		return nil // the image has no files there
	}
	old, found := seed.Read(dir)
	if !found {
		old, found = f.findSeed(ctx, r, m)
	}
	if !found || old.Image == r.ImageID || !old.MayMatch(ctx, dir) {
		return context.Cause(ctx)
	}
	visits, release, err := f.volumes.HoldStill(m.Volume)
	if err != nil { // the snapshot waits for this start, so the start has to give way
		return errkind.Errorf(taskerr.ErrTemporary, "waiting for a snapshot of volume %s", m.Volume)
	}
	defer release()
	if isAlone := len(visits) == 1; !isAlone || !old.Matches(ctx, dir) {
		return context.Cause(ctx)
	}
	err = f.inImage(ctx, r, m.Point.Destination, func(from string, next seed.Seed) error {
		if next.Sum == old.Sum {
			next.Store(dir)
			return nil
		}
		// No task has changed the files, so the former image has all that is deleted here.
		return next.Refill(dir, from, f.volumes.Staging(m.Volume))
	})
	if errors.Is(err, errNotInImage) {
		return nil // the files stay, like the volume itself
	}
	return err
}

// findSeed gives a volume its first seed. That is the one of r's image, unless the volume has the files of another
// container's image: 1.2.0 stores no seeds.
func (f refiller) findSeed(ctx context.Context, r *record.Container, m record.Mount) (found seed.Seed, ok bool) {
	dir, target := f.volumes.Path(m.Volume), m.Point.Destination
	var candidates []*record.Container
	for _, c := range f.index.all() {
		other := c.Record()
		hasVolume := slices.ContainsFunc(other.Mounts, func(o record.Mount) bool { return o.Volume == m.Volume })
		if hasVolume && other.ImageID != r.ImageID {
			candidates = append(candidates, &other)
		}
	}
	for _, c := range append(candidates, r) {
		err := f.inImage(ctx, c, target, func(_ string, s seed.Seed) error {
			found = s
			return nil
		})
		if err == nil && (c == r || found.MayMatch(ctx, dir) && found.Matches(ctx, dir)) {
			found.Store(dir)
			return found, true
		}
	}
	return found, false
}

var errNotInImage = errors.New("the image has no such directory")

// inImage calls use with the directory that the image of r has at target, and with its seed.
func (f refiller) inImage(ctx context.Context, r *record.Container, target string, use func(dir string, s seed.Seed) error) error {
	image, err := f.images.Rootfs(ctx, r.ImageID)
	if err != nil {
		return err
	}
	defer image.Release()
	root, err := rootfs.MountLayers(ctx, image.Lower, f.dirs.BottomLayer(r.ID))
	if err != nil {
		return err
	}
	defer root.Close()
	if !root.IsDir(target) {
		return errNotInImage
	}
	return root.WithDir(target, func(dir string) error {
		s, err := seed.Of(ctx, dir, r.ImageID, mountsBelow(r, target))
		if err != nil {
			return err
		}
		return use(dir, s)
	})
}

// mountsBelow returns [seed.Seed.Mounts].
func mountsBelow(r *record.Container, target string) (below []string) {
	add := func(other string) {
		if inside, ok := strings.CutPrefix(path.Clean(other), target+"/"); ok {
			below = append(below, inside)
		}
	}
	for _, m := range r.Mounts {
		add(m.Mount.Target)
	}
	for _, file := range r.Extra.Files {
		add(file.Target)
	}
	return below
}
