package containers

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skep/exec/containers/fileaccess"
	"skep/exec/images"
	"skep/exec/room"
)

// A service keeps the containers of its last few tasks, and with them every file that those wrote outside of volumes.
// No task reads these files again, so they give way when the disk is short of space. The container stays, with its
// log, its state and its volumes. A user's own container may be started again, so its files are only reported.

// A layer below both of these limits is not worth deleting: the container's other files take about as much.
const (
	smallLayerBytes = 256 << 10
	smallLayerFiles = 64
)

// measuredLayer is the disk usage of a stopped container's writable layer. Measuring takes a walk through all its
// files, so the result is kept until the container has run again or files were copied into it.
type measuredLayer struct {
	fileaccess.Usage
	finished time.Time
}

// stoppedLayer is the writable layer of a container that has run, and does not run now.
type stoppedLayer struct {
	measuredLayer
	of *instance
}

// stoppedLayers returns the layers of either tasks or users' containers, the oldest first, without the small ones.
func (in *inspector) stoppedLayers(ctx context.Context, ofTasks bool) (all []stoppedLayer) {
	for _, c := range in.index.all() {
		s := c.Status()
		if s.Running || s.StartedAt.IsZero() || new(c.Record()).IsTask() != ofTasks {
			continue
		}
		m := c.layer.Load()
		if m == nil || !m.finished.Equal(s.FinishedAt) {
			usage, err := in.layers.LayerUsage(ctx, c.id)
			if err != nil {
				break // ctx has ended
			}
			m = &measuredLayer{Usage: usage, finished: s.FinishedAt}
			c.layer.Store(m)
		}
		if m.Bytes >= smallLayerBytes || m.Files >= smallLayerFiles {
			all = append(all, stoppedLayer{measuredLayer: *m, of: c})
		}
	}
	slices.SortStableFunc(all, func(a, b stoppedLayer) int { return a.finished.Compare(b.finished) })
	return all
}

// TaskLayers returns the writable layers of finished tasks, the oldest first.
func (e *Engine) TaskLayers(ctx context.Context) (spares []room.Spare, _ error) {
	for _, l := range e.stoppedLayers(ctx, true) {
		r := l.of.Record()
		if len(e.mountsWithWAL(&r)) > 0 {
			continue // the layer has transactions that could not be merged into a database, and exist nowhere else
		}
		spares = append(spares, room.Spare{
			Kind: room.TaskLayer, Name: cmp.Or(r.Config.Labels[labelServiceName], r.Name), Used: l.finished, Size: l.Bytes, Files: l.Files,
			Drop: func(context.Context) error { return e.deleteLayer(l.of) },
		})
	}
	return spares, ctx.Err()
}

// deleteLayer deletes the writable layer of a task's container, unless that is in use.
func (in *inspector) deleteLayer(c *instance) error {
	select {
	case c.op <- struct{}{}:
	default:
		return room.ErrKept // a user copies its files or restarts it, and a full disk cannot wait for that
	}
	err := room.ErrKept
	if !c.Status().Running && !c.isRemoved() {
		err = in.layers.DiscardLayer(c.id)
	}
	c.unlock()
	if err != nil {
		return err
	}
	defer c.layer.Store(nil)
	in.events.Container(c, "delete_layer", "reason", "low disk space")
	return in.layers.DeleteDiscarded(c.id)
}

// StoppedContainers returns what the writable layers of users' own stopped containers use, by name.
func (in *inspector) StoppedContainers(ctx context.Context) map[string]fileaccess.Usage {
	all := map[string]fileaccess.Usage{}
	for _, l := range in.stoppedLayers(ctx, false) {
		all[l.of.name()] = l.Usage
	}
	return all
}

// ImageUsers returns the containers that were created from an image, or mount it.
func (e *Engine) ImageUsers(imageID string) (users []images.User) {
	for _, c := range e.index.all() {
		r := c.Record()
		for name, id := range r.Images() {
			if id != imageID {
				continue
			}
			s := c.Status()
			isSpare := r.IsSpentTask(s) && len(e.mountsWithWAL(&r)) == 0 // as in TaskLayers
			users = append(users, images.User{Container: c.id, Image: name, Running: s.Running, Ended: isSpare})
			break
		}
	}
	return users
}
