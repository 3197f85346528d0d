package tasks

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/exec/taskerr"
	"skep/store/datapath"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// leaderPatience is how long a task waits for the records of its anonymous volumes. The leader may be unable to create
// them, and the task then gets local volumes.
const leaderPatience = 30 * time.Second

// anonymousVolumes returns the volumes that the task inherits, by their paths. If it would start a new local one instead,
// it returns a temporary error that asks the leader for a swarm volume. The leader then replaces the task.
//
// The task of a global service gets local volumes with names instead, which are added to mounts.
func (c *Controller) anonymousVolumes(ctx context.Context, image string, mounts *[]mount.Mount) (map[string]string, error) {
	targets, err := c.keptTargets(ctx, image)
	if len(targets) == 0 {
		return nil, err
	}
	inherited, err := c.inherited(ctx, targets)
	if err != nil {
		return nil, err
	}
	if isGlobal := c.a.Task.Slot == 0; isGlobal {
		for _, target := range targets {
			if name := c.globalName(target); cmp.Or(inherited[target], name) == name { // one from 1.2.0 has no name
				*mounts = withSource(*mounts, target, name)
			}
		}
		return inherited, nil
	}
	missing := slices.DeleteFunc(targets, func(target string) bool { return inherited[target] != "" })
	if c.askedAt.IsZero() {
		c.askedAt = time.Now()
	}
	if len(missing) > 0 && time.Since(c.askedAt) < leaderPatience {
		return nil, errkind.Errorf(taskerr.ErrTemporary, "%s", object.AwaitsVolumes(missing))
	}
	return inherited, nil
}

// globalName returns the name of the local volume that keeps an anonymous volume of a global service. By that name the
// next task finds it even if no container of the service is left.
func (c *Controller) globalName(target string) string {
	return object.AnonymousPrefix(c.a.Revision.Service.Name, target) + ".0"
}

// withSource returns mounts with a named volume in place of the anonymous one at target.
func withSource(mounts []mount.Mount, target, name string) []mount.Mount {
	i := slices.IndexFunc(mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == target })
	if i < 0 {
		return append(slices.Clip(mounts), mount.Mount{Type: mount.TypeVolume, Source: name, Target: target})
	}
	mounts = slices.Clone(mounts)
	mounts[i].Source = name
	return mounts
}

// keptTargets returns the paths of the task's anonymous volumes that have no record, and must outlive the task. There are
// none unless the leader has said that the service has one task, in all or on each node.
func (c *Controller) keptTargets(ctx context.Context, image string) ([]string, error) {
	rev := c.a.Revision
	except, handsOn := rev.Service.Labels[labelspec.HandsOn]
	if !handsOn || c.x.DeclaredVolumes == nil {
		return nil, nil
	}
	declared, err := c.x.DeclaredVolumes(ctx, image)
	if err != nil {
		return nil, err
	}
	isGivenUp := func(target string) bool { return object.IsGivenUp(rev.Service.Name, except, target) }
	return slices.DeleteFunc(object.AnonymousTargets(&rev.Spec, declared), isGivenUp), nil
}

// removeContainer removes the task's container. A volume that its successor would inherit stays, because it has the only
// copy of its data if that successor runs on another node, or if there is none.
func (c *Controller) removeContainer(ctx context.Context) error {
	rev := c.a.Revision
	except, handsOn := rev.Service.Labels[labelspec.HandsOn]
	if !handsOn {
		return c.x.Containers.Remove(ctx, c.name, true, true)
	}
	return c.x.Containers.RemoveKeeping(ctx, c.name, func(target string) bool {
		return datapath.InContainer(target) && !object.IsGivenUp(rev.Service.Name, except, target)
	})
}

// inherited returns the volumes that the service's last container on this node has at some paths. The new container gets
// those that are anonymous.
func (c *Controller) inherited(ctx context.Context, targets []string) (map[string]string, error) {
	byTarget := map[string]string{}
	if c.a.Task.Replaces == "" {
		return byTarget, nil
	}
	newestFirst, err := c.x.Containers.List(ctx, true, false)
	i := slices.IndexFunc(newestFirst, c.isPredecessor)
	if i < 0 {
		return byTarget, err
	}
	for _, m := range newestFirst[i].Mounts {
		if m.Type == mount.TypeVolume && slices.Contains(targets, m.Destination) {
			byTarget[m.Destination] = m.Name
		}
	}
	return byTarget, nil
}

// standIns returns [containers.Extra.StandIns]. mounts have their templates expanded.
func (c *Controller) standIns(mounts []mount.Mount) (names []string) {
	for _, m := range mounts {
		if m.Type == mount.TypeVolume && strings.HasPrefix(m.Source, object.AnonymousPrefix(c.a.Revision.Service.Name, m.Target)+".") {
			names = append(names, m.Source)
		}
	}
	return names
}

// stopPredecessors stops the containers that still write to a volume which the task has inherited. The leader does not know of
// that volume, and with the order start-first it lets them run until this task does.
func (c *Controller) stopPredecessors(ctx context.Context, in container.InspectResponse) error {
	_, handsOn := c.a.Revision.Service.Labels[labelspec.HandsOn]
	anonymous := slices.DeleteFunc(slices.Clone(in.Mounts), func(m container.MountPoint) bool {
		isNamed := func(given mount.Mount) bool { return given.Source == m.Name }
		return m.Type != mount.TypeVolume || slices.ContainsFunc(in.HostConfig.Mounts, isNamed) && m.Name != c.globalName(m.Destination)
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
