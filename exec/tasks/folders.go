package tasks

// The volume of a project's folder has the version of the last task that has started and not yet ended.
// So a migration sees the new files, and if it fails, the tasks that still serve get theirs back.

import (
	"context"
	"slices"
	"sync"

	"github.com/containerd/errdefs"

	"skep/exec/filetree"
	"skep/exec/volumes"
	"skep/store/labelspec"
)

// Folders are the volumes that stand for folders of a project.
type Folders interface {
	// Update brings one to a version, unless a task has written to it.
	Update(ctx context.Context, g volumes.Grant, version string, packed []byte) error
}

// carriers are the tasks of this node that have versions of folders, in the order of their starts. After a
// restart of the node's process, those that run are in any order.
type carriers struct {
	mu   sync.Mutex
	list []*Controller
}

func (c *Controller) versions() map[string]string {
	versions, _ := labelspec.FolderVersions(c.a.Revision.Spec.ContainerSpec.Labels) // a wrong label has failed the preparation
	return versions
}

func (c *Controller) carryFolders() {
	if len(c.versions()) == 0 {
		return
	}
	all := &c.x.carriers
	all.mu.Lock()
	defer all.mu.Unlock()
	if !slices.ContainsFunc(all.list, func(o *Controller) bool { return o.name == c.name }) {
		all.list = append(all.list, c)
	}
}

// updateFolders brings the task's volumes to the versions in its spec. It belongs to the start, and not to
// the preparation: until then the previous task runs, and may still write.
func (c *Controller) updateFolders(ctx context.Context) error {
	c.carryFolders()
	for volume := range c.versions() {
		if err := c.updateFolder(ctx, volume); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller) updateFolder(ctx context.Context, volume string) error {
	granted := grants(c.a.Task)
	i := slices.IndexFunc(granted, func(g volumes.Grant) bool { return g.Name == volume })
	if i < 0 {
		return nil // the mount was removed by hand
	}
	all, err := payloads(c.a)
	if err != nil {
		return err
	}
	_, packed := takeParts(all, filetree.VersionTarget(volume))
	return c.x.Folders.Update(ctx, granted[i], c.versions()[volume], packed)
}

// leaveFolders hands the volumes of a task that has ended back to the tasks that have not.
func (c *Controller) leaveFolders(ctx context.Context) {
	if len(c.versions()) == 0 {
		return
	}
	// One that has never started is here because its start has failed, and notes itself again if that is repeated.
	in, err := c.x.Containers.Inspect(ctx, c.name, false)
	if ended := errdefs.IsNotFound(err) || err == nil && in.State != nil && !in.State.Running; !ended {
		return
	}
	all := &c.x.carriers
	all.mu.Lock() // a task that starts meanwhile comes after this, and so has the last word
	defer all.mu.Unlock()
	before := len(all.list)
	if all.list = slices.DeleteFunc(all.list, func(o *Controller) bool { return o.name == c.name }); len(all.list) == before {
		return
	}
	for volume, version := range c.versions() {
		for _, other := range slices.Backward(all.list) {
			theirs := other.versions()[volume]
			if theirs == "" {
				continue
			}
			if theirs == version {
				break
			}
			if err = other.updateFolder(ctx, volume); err != nil {
				other.logger.WarnContext(ctx, "could not bring back the version of a folder", "volume", volume, "err", err)
			}
			break
		}
	}
}
