package tasks

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/store/datapath"
	"skep/store/labelspec"
	"skep/store/object"
)

// inherited returns the volumes of the service's last container on this node, by their paths. The new container gets
// those that are anonymous in both. It returns nil unless the leader has said that the tasks follow each other.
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
	// A pre-deploy task has the service's labels too, but anonymous volumes of its own.
	i := slices.IndexFunc(newestFirst, func(o container.Summary) bool {
		return o.Labels[labelServiceID] == c.a.Task.ServiceID && labelspec.TaskOf(o.Labels, o.Names...) != "" && !c.isPreDeploy(o)
	})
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

func (c *Controller) isPreDeploy(o container.Summary) bool {
	task := *c.a.Task
	task.ID, task.Slot = o.Labels[labelTaskID], object.PreDeploySlot
	other := *c.a
	other.Task = &task
	return o.Labels[labelTaskName] == containerName(&other)
}
