package tasks

// A deploy turns a writable folder of a Compose project into a volume, and puts the version of the folder's files into
// the specs of its services. During an update, old and new tasks share that volume but want different versions.
//
// The rule is that the volume has the version of the most recently started task that has not ended. So a database
// migration sees the new files, and if it fails, the old tasks that still serve get their files back. What a task
// has written is never changed.

import (
	"context"
	"slices"
	"sync"

	"github.com/containerd/errdefs"

	"skep/exec/filetree"
	"skep/exec/volumes"
	"skep/store/labelspec"
)

// Folders updates the volumes that stand for folders of a project.
type Folders interface {
	// Update brings a volume to the version in packed, unless an edit meets a task's change.
	Update(ctx context.Context, g volumes.Grant, version string, packed []byte) error
	// Prepare does the slow part of Update, and changes nothing. The function that it returns does the rest.
	Prepare(ctx context.Context, g volumes.Grant, version string, packed []byte) func(context.Context) error
	// Remember notes which files a version has, so that the next one can be compared with it.
	Remember(volume, version string, packed []byte) error
}

// carriers lists this node's unfinished tasks whose specs have versions of folders, in the order of their starts. After
// a restart of the node's process, the running ones are in any order.
type carriers struct {
	mu   sync.Mutex
	list []*Controller
}

// versions returns the version that the task wants for each volume, by the volume's name.
func (c *Controller) versions() map[string]string {
	versions, _ := labelspec.FolderVersions(c.a.Revision.Spec.ContainerSpec.Labels) // a wrong label has failed the preparation
	return versions
}

// carryFolders adds the task to the carriers, if it has versions of folders and is not listed yet.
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

// rememberFolders is for a task that runs, and may have been started by an earlier process of the node.
func (c *Controller) rememberFolders(ctx context.Context) {
	c.carryFolders()
	for volume, version := range c.versions() {
		all, err := payloads(c.a)
		if err == nil {
			_, packed := takeParts(all, filetree.VersionTarget(volume))
			err = c.x.Folders.Remember(volume, version, packed)
		}
		if err != nil {
			c.logger.WarnContext(ctx, "could not record the files of a deployed directory", "volume", volume, "err", err)
		}
	}
}

// prepareFolders shortens [Controller.updateFolders], during which the service may have no task.
func (c *Controller) prepareFolders(ctx context.Context) {
	c.prepared = map[string]func(context.Context) error{}
	for volume, version := range c.versions() {
		_ = c.withFolder(volume, func(g volumes.Grant, packed []byte) error { // the start meets the same error
			c.prepared[volume] = c.x.Folders.Prepare(ctx, g, version, packed)
			return nil
		})
	}
}

// updateFolders brings the task's volumes to the versions in its spec. It belongs to the start, and not to
// the preparation: until then the previous task runs, and may still write.
func (c *Controller) updateFolders(ctx context.Context) error {
	c.carryFolders()
	prepared := c.prepared
	c.prepared = nil
	for volume := range c.versions() {
		update := prepared[volume]
		if update == nil { // an earlier process of the node has prepared the task, or this is a retry
			update = func(ctx context.Context) error { return c.updateFolder(ctx, volume) }
		}
		if err := update(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller) updateFolder(ctx context.Context, volume string) error {
	return c.withFolder(volume, func(g volumes.Grant, packed []byte) error {
		return c.x.Folders.Update(ctx, g, c.versions()[volume], packed)
	})
}

// withFolder calls use with the task's grant of a volume, and with the archive of its version.
func (c *Controller) withFolder(volume string, use func(g volumes.Grant, packed []byte) error) error {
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
	return use(granted[i], packed)
}

// leaveFolders removes a task that has ended from the carriers, and returns each of its volumes to the version of the
// last remaining task that uses it. It does nothing while the task's container runs.
func (c *Controller) leaveFolders(ctx context.Context) {
	if len(c.versions()) == 0 {
		return
	}
	// A container that has never started counts as ended, because its start has failed. A retry adds the task again.
	in, err := c.x.Containers.Inspect(ctx, c.name, false)
	stopped := err == nil && in.State != nil && !in.State.Running
	if !stopped && !errdefs.IsNotFound(err) {
		return
	}
	all := &c.x.carriers
	all.mu.Lock() // a task that starts meanwhile waits for us, so its version is applied last
	defer all.mu.Unlock()
	before := len(all.list)
	all.list = slices.DeleteFunc(all.list, func(o *Controller) bool { return o.name == c.name })
	if len(all.list) == before {
		return // it has left before, or has never started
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
				other.logger.WarnContext(ctx, "could not restore the previous version of a deployed directory", "volume", volume, "err", err)
			}
			break
		}
	}
}
