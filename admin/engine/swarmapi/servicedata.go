package swarmapi

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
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
			checkMountsKept(c), a.checkAnonymousLeft(ctx, c), a.checkDeclaredBelow(ctx, c), checkDataReachable(c), a.checkGlobalStays(ctx, c),
			checkWriterAdded(c), a.checkTwins(ctx, c), checkCommonNode(c),
		)
	}}
}

func refuseUnlessAnywhere(c *pipeline.Change, data, format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "%s, or give the service the label %s if its tasks may start without that data", fmt.Sprintf(format, args...), labelspec.AddAnywhere(c.Spec.Labels, data))
}

// declaredPaths returns the paths that the image of spec is known to declare with VOLUME.
func (a *API) declaredPaths(ctx context.Context, spec *swarm.ServiceSpec, auth *registry.AuthConfig) []string {
	if a.DeclaredVolumes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	paths, _ := a.DeclaredVolumes(ctx, ContainerOf(*spec).Image, auth) // an outage of its registry must refuse no change
	return paths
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
			remedy = release.MountByName
		}
		return refuseUnlessAnywhere(c, data, "service %s has its data at %s in %s, and would start without it: %s", c.Spec.Name, old.Target, labelspec.DescribeData(data), remedy)
	}
	for _, m := range next {
		target := path.Clean(m.Target)
		if outer, covers := release.Covered(former, m); covers && neededData(outer) != "" && !isAnywhere(target) {
			return refuseUnlessAnywhere(c, target, "service %s has its data at %s in %s, and the new mount would hide what is at %s: mount it elsewhere",
				c.Spec.Name, outer.Target, labelspec.DescribeData(neededData(outer)), target)
		}
	}
	return nil
}

// checkAnonymousLeft refuses a new service of a stack that would get an empty anonymous volume at the path at which a
// removed one has left its data. That is how a renamed service arrives from 'docker stack deploy --prune'.
func (a *API) checkAnonymousLeft(ctx context.Context, c *pipeline.Change) error {
	stack := c.Spec.Labels[volumes.StackLabel]
	if c.Old != nil || !c.Is(pipeline.Request) || stack == "" || !object.HasOneTask(c.Spec) {
		return nil
	}
	isAnywhere := labelspec.DataAnywhere(c.Spec.Labels)
	for v := range c.State.Volumes.WithNamePrefix(stack + "_") {
		service, target := labelspec.AnonymousOf(v.Labels)
		hasData := v.Home != "" && v.Vacant == 0 && !v.Removing
		if service == "" || v.Labels[volumes.StackLabel] != stack || !hasData || isAnywhere(v.Name) || isAnywhere(target) {
			continue
		}
		_, serviceExists := swarmstate.ExactlyNamed(c.State.Services, service)
		if serviceExists || len(volumes.NewUsage(c.State).Users(v)) > 0 {
			continue
		}
		// After 'stack rm', each service finds its own volume, unless its file has got a new one for that path.
		hasOwn := volumes.Named(c.State, object.AnonymousName(c.Spec.Name, target)) != nil
		replacesOwn := service == c.Spec.Name && getsNewVolume(c, target)
		if replacesOwn || !hasOwn && slices.Contains(object.AnonymousTargets(&c.Spec.TaskTemplate, a.declaredPaths(ctx, c.Spec, c.Auth)), target) {
			return refuseUnlessAnywhere(c, v.Name, "service %s would start with an empty %s, where the removed service %s has left its data in volume %s: %s",
				c.Spec.Name, target, service, v.Name, release.MountByName)
		}
	}
	return nil
}

// getsNewVolume reports whether a service mounts a named volume at a path, of whose data the swarm knows nothing.
func getsNewVolume(c *pipeline.Change, target string) bool {
	volume := release.PlaceAt(c.Spec, target).Volume
	v := volumes.Named(c.State, volume)
	return volume != "" && !volumes.BySlot(&mount.Mount{Source: volume}) && (v == nil || v.Home == "")
}

// checkDeclaredBelow refuses an image with a new VOLUME inside a mount that has data, because that volume would hide it.
func (a *API) checkDeclaredBelow(ctx context.Context, c *pipeline.Change) error {
	if c.Old == nil || ContainerOf(c.Old.Spec).Image == ContainerOf(*c.Spec).Image || !homes.HasRun(c.State, c.Old) {
		return nil
	}
	former := volumes.AllMounts(c.State, c.Spec.Name, &c.Old.Spec.TaskTemplate)
	if !slices.ContainsFunc(former, func(m mount.Mount) bool { return homes.DataOf(c.State, c.Old, m) != "" }) {
		return nil
	}
	isAnywhere := labelspec.DataAnywhere(c.Spec.Labels)
	for _, target := range object.AnonymousTargets(&c.Spec.TaskTemplate, a.declaredPaths(ctx, c.Spec, cmp.Or(c.Auth, c.Old.Auth))) {
		outer, covers := release.Covered(former, mount.Mount{Type: mount.TypeVolume, Source: "new", Target: target})
		data := homes.DataOf(c.State, c.Old, outer)
		if !covers || data == "" || isAnywhere(data) || isAnywhere(target) {
			continue
		}
		if !slices.Contains(object.AnonymousTargets(&c.Old.Spec.TaskTemplate, a.declaredPaths(ctx, &c.Old.Spec, c.Old.Auth)), target) {
			return refuseUnlessAnywhere(c, target, "service %s has its data at %s in %s, and the new image's VOLUME would hide what is at %s: mount that part of it there too",
				c.Spec.Name, outer.Target, labelspec.DescribeData(data), target)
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
