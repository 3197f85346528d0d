package swarmapi

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// dataStep refuses a change that would start a task without its data, or give that data a second writer. Each refusal
// names the label that allows the change.
func (a *API) dataStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Request | pipeline.Plan | pipeline.Rollback, Check: func(ctx context.Context, c *pipeline.Change) error {
		if c.Is(pipeline.Rollback) {
			return checkRollback(c)
		}
		return cmp.Or(
			checkMountsKept(c), a.checkAnonymousLeft(ctx, c), a.checkDeclaredBelow(ctx, c), a.checkUnrecordedKept(ctx, c),
			checkDataReachable(c), a.checkGlobalStays(ctx, c), checkWriterAdded(c), a.checkTwins(ctx, c), a.checkNewReplicas(ctx, c), checkCommonNode(c),
		)
	}}
}

func refuseUnlessAnywhere(c *pipeline.Change, data, format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "%s, or give the service the label %s if its tasks may start without that data", fmt.Sprintf(format, args...), labelspec.AddAnywhere(c.Spec.Labels, data))
}

// checkMountsKept refuses a request that drops, replaces or covers a mount with data. A deploy compares the mounts of its
// whole stack before it plans, and has --allow-empty.
func checkMountsKept(c *pipeline.Change) error {
	if !c.Is(pipeline.Request) || c.Old == nil || !homes.HasRun(c.State, c.Old) {
		return nil
	}
	isAnywhere := labelspec.DataAnywhere(c.Spec.Labels)
	former, next := volumes.AllMounts(c.State, c.Spec.Name, &c.Old.Spec.TaskTemplate), volumes.AllMounts(c.State, c.Spec.Name, &c.Spec.TaskTemplate)
	neededData := func(old mount.Mount) string {
		data := homes.DataOf(c.State, c.Old, old)
		if isGivenUp := isAnywhere(data) || isAnywhere(old.Target) || labelspec.DataAnywhere(c.Old.Spec.Labels)(data); isGivenUp {
			return ""
		}
		return data
	}
	for _, old := range former {
		data := neededData(old)
		if data == "" || slices.ContainsFunc(next, func(m mount.Mount) bool { return isSameData(old, m) }) {
			continue
		}
		remedy := "keep that mount"
		if data == object.AnonymousName(c.Spec.Name, old.Target) {
			remedy = object.MountByName
		}
		listed := data
		if staysMounted := slices.ContainsFunc(next, func(m mount.Mount) bool { return m.Source == old.Source }); staysMounted {
			listed = path.Clean(old.Target) // to list the data itself would end its protection at the new path
		}
		return refuseUnlessAnywhere(c, listed, "service %s has its data at %s in %s, and would start without it: %s", c.Spec.Name, old.Target, labelspec.DescribeData(data), remedy)
	}
	for _, m := range next {
		target := path.Clean(m.Target)
		if outer, covers := object.Covered(former, m); covers && neededData(outer) != "" && !isAnywhere(target) {
			return refuseUnlessAnywhere(c, target, "service %s has its data at %s in %s, and the new mount would hide what is at %s: mount it elsewhere",
				c.Spec.Name, outer.Target, labelspec.DescribeData(neededData(outer)), target)
		}
	}
	return nil
}

// checkRollback refuses to take back a completed update that has added a mount with data. Any other rollback returns to data
// that the service had before, or ends an update that has failed.
func checkRollback(c *pipeline.Change) error {
	if u := c.Old.UpdateStatus; u == nil || u.State != swarm.UpdateStateCompleted {
		return nil
	}
	previous := volumes.AllMounts(c.State, c.Spec.Name, &c.Spec.TaskTemplate)
	for _, m := range object.MountsOf(&c.Old.Spec.TaskTemplate) {
		data := homes.DataOf(c.State, c.Old, m)
		hasOther := slices.ContainsFunc(previous, func(o mount.Mount) bool { return path.Clean(o.Target) == path.Clean(m.Target) })
		if data != "" && !hasOther && !labelspec.DataAnywhere(c.Old.Spec.Labels)(data) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s has its data at %s in %s, which its previous spec does not mount: "+
				"update the service instead, with the label %s if it should lose that mount",
				c.Spec.Name, m.Target, labelspec.DescribeData(data), labelspec.AddAnywhere(c.Old.Spec.Labels, data))
		}
	}
	return nil
}

func isSameData(a, b mount.Mount) bool {
	subpath := func(m mount.Mount) string { return cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}).Subpath }
	return path.Clean(a.Target) == path.Clean(b.Target) && path.Clean(a.Source) == path.Clean(b.Source) && subpath(a) == subpath(b)
}

func checkWriterAdded(c *pipeline.Change) error {
	saidByFile := c.Is(pipeline.Plan) && c.Spec.Labels[labelspec.Compose] != ""
	if c.Old == nil || saidByFile {
		return nil
	}
	data := homes.SecondWriter(c.State, c.Old, pipeline.Drafted(c.Old, *c.Spec))
	if data == "" {
		return nil
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s has had a single task writing to %s, and most databases are corrupted by a second one: keep one replica, or %s",
		c.Spec.Name, labelspec.DescribeData(data), volumes.AllowWriters(c.State, pipeline.Drafted(c.Old, *c.Spec), data))
}

func checkDataReachable(c *pipeline.Change) error {
	tr, found := homes.Excluded(c.State, c.Old, *c.Spec)
	if !found {
		return nil
	}
	data, node := homes.Name(c.State, tr), volumes.NodeName(c.State, tr.Task.NodeID)
	remedy := fmt.Sprintf("first run 'skep volume adopt %s --node %s', so that the volume moves with it", data, node)
	if !homes.CanAdopt(c.Spec, tr.Volume) {
		remedy = "allow that node"
	}
	return refuseUnlessAnywhere(c, tr.Volume, "service %s has its data in %s on %s, where it could no longer run: %s",
		c.Spec.Name, labelspec.DescribeData(data), node, remedy)
}

// checkGlobalStays refuses to move a global service with data away from its only node. Such a service is often a
// database that a constraint pins there.
func (a *API) checkGlobalStays(ctx context.Context, c *pipeline.Change) error {
	node, leaves := homes.LeavesOnlyNode(c.State, c.Old, c.Spec)
	if !leaves {
		return nil
	}
	anonymous := object.AnonymousTargets(&c.Old.Spec.TaskTemplate, a.declaredPaths(ctx, &c.Old.Spec, c.Old.Auth))
	for _, data := range slices.Concat(homes.WrittenOnNode(c.Spec), anonymous) {
		if !labelspec.DataAnywhere(c.Spec.Labels)(data) {
			return refuseUnlessAnywhere(c, data, "service %s has its data in %s on %s, where it could no longer run: allow that node",
				c.Spec.Name, labelspec.DescribeData(data), volumes.NodeName(c.State, node))
		}
	}
	return nil
}

// checkCommonNode refuses a service that is new or begins to need several nodes, if its tasks cannot be on one node with
// the other users of its swarm volume. In Docker each would have a volume of its own.
func checkCommonNode(c *pipeline.Change) error {
	svc := pipeline.Drafted(c.Old, *c.Spec)
	spreads := c.Old != nil && !object.NeedsSeveralNodes(&c.Old.Spec) && object.NeedsSeveralNodes(c.Spec)
	if isNew := c.Old == nil || spreads; !isNew || !c.Is(pipeline.Request) || !volumes.Concerns(c.State, svc) {
		return nil
	}
	placement := object.NewPlacement(c.Spec.TaskTemplate.Placement)
	allowed := slices.DeleteFunc(slices.Collect(c.State.Nodes.All()), func(n *object.Node) bool { return !placement.Allows(n) })
	usage := volumes.NewUsage(c.State)
	for _, use := range volumes.UsesIn(c.State, svc, 1) {
		if use.Volume == nil || volumes.OfDriver(use.Mount) || len(usage.Users(use.Volume)) == 0 || len(allowed) == 0 {
			continue
		}
		if object.NeedsSeveralNodes(c.Spec) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "volume %s is on one node, and the tasks of service %s need several: %s", use.Name, c.Spec.Name, volumes.LocalRemedy)
		}
		if !slices.ContainsFunc(allowed, func(n *object.Node) bool { return usage.Unfit(use.Volume, n) == "" }) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "services %s and %s cannot run on the same node, so they cannot both mount volume %s: %s",
				usage.Users(use.Volume)[0].Service.Spec.Name, c.Spec.Name, use.Name, volumes.LocalRemedy)
		}
	}
	return nil
}
