package tasks

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/store/datapath"
	"skep/store/labelspec"
	"skep/store/object"
)

// inherited returns the volumes of the service's last container on this node, by their paths. The new container gets
// those that are anonymous in both. It returns nil unless the leader has said that the service has one task.
func (c *Controller) inherited(ctx context.Context) (map[string]string, error) {
	except, handsOn := c.a.Revision.Service.Labels[labelspec.HandsOn]
	if !handsOn || c.a.Task.Replaces == "" {
		return nil, nil //nolint:nilnil // no volume is inherited
	}
	newestFirst, err := c.x.Containers.List(ctx, true, false)
	if err != nil {
		return nil, err
	}
	isGivenUp := labelspec.DataAnywhere(map[string]string{labelspec.Anywhere: except})
	volumes := map[string]string{}
	i := slices.IndexFunc(newestFirst, c.isPredecessor)
	if i < 0 {
		return volumes, nil
	}
	for _, m := range newestFirst[i].Mounts {
		if m.Type == mount.TypeVolume && datapath.InContainer(m.Destination) && !isGivenUp(m.Destination) {
			volumes[m.Destination] = m.Name
		}
	}
	return volumes, nil
}

// stopPredecessors stops the containers that still write to a volume which the task has inherited. The leader does not know of
// that volume, and with the order start-first it lets them run until this task does.
func (c *Controller) stopPredecessors(ctx context.Context, in container.InspectResponse) error {
	_, handsOn := c.a.Revision.Service.Labels[labelspec.HandsOn]
	anonymous := slices.DeleteFunc(slices.Clone(in.Mounts), func(m container.MountPoint) bool {
		isNamed := func(given mount.Mount) bool { return given.Source == m.Name }
		return m.Type != mount.TypeVolume || slices.ContainsFunc(in.HostConfig.Mounts, isNamed)
	})
	if !handsOn || len(anonymous) == 0 {
		return nil
	}
	running, err := c.x.Containers.List(ctx, false, false)
	if err != nil {
		return err
	}
	isShared := func(theirs container.MountPoint) bool {
		return slices.ContainsFunc(anonymous, func(ours container.MountPoint) bool { return ours.Name == theirs.Name })
	}
	for _, o := range running {
		if !c.isPredecessor(o) || !slices.ContainsFunc(o.Mounts, isShared) {
			continue
		}
		if err = c.stop(ctx, o.ID); err != nil && !errdefs.IsNotFound(err) && !errdefs.IsNotModified(err) {
			return err
		}
	}
	return nil
}

// isPredecessor reports whether a container is that of another task of the service. A pre-deploy task does not count: it has
// anonymous volumes of its own.
func (c *Controller) isPredecessor(o container.Summary) bool {
	task := labelspec.TaskOf(o.Labels, o.Names...)
	isOtherTask := task != "" && task != c.a.Task.ID
	return isOtherTask && o.Labels[labelServiceID] == c.a.Task.ServiceID && !c.isPreDeploy(o)
}

func (c *Controller) isPreDeploy(o container.Summary) bool {
	task := *c.a.Task
	task.ID, task.Slot = o.Labels[labelTaskID], object.PreDeploySlot
	other := *c.a
	other.Task = &task
	return o.Labels[labelTaskName] == containerName(&other)
}
