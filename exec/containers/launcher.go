package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"skep/exec/containers/launch"
	"skep/exec/containers/netconf"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/shim"
)

// launcher takes a container through the steps of a start, until its shim runs.
type launcher struct {
	dirs   record.Dirs
	images Images
	trust  func(ctx context.Context, ref, id string) error // see [Config.Admit]
	procs  *procs.Table
	nets   *netconf.Connector
	mounts *launch.Mounter
	jobs   *launch.Builder
	shims  *procs.ShimStarter

	deadline func(volumeID string) string // see [Config.Deadline]
}

// launch prepares network, names, specification and run directory, and starts the shim.
// Its first connection is the engine's, the others are for the clients that wait to be
// attached.
func (la *launcher) launch(ctx context.Context, c *instance) (*shim.Process, error) {
	defer la.shims.WarmCgroups(ctx)()
	r := c.Record()
	if err := cmp.Or(la.admitAll(ctx, &r), checkDisks(la.mounts.Volumes, &r)); err != nil {
		return nil, err
	}
	rootfs, err := la.images.Rootfs(ctx, r.ImageID)
	if err != nil {
		return nil, err
	}
	defer rootfs.Release()
	if err = la.nets.AddLinks(&r); err != nil {
		return nil, err
	}
	at, err := la.nets.Connect(ctx, &r)
	if err != nil {
		return nil, err
	}
	if err = la.nets.WriteNames(&r, at); err != nil {
		return nil, fmt.Errorf("write hosts, hostname and resolv.conf: %w", err)
	}
	spec, binds, err := la.jobs.StartSpec(ctx, &r, at.Namespace)
	if err != nil {
		return nil, err
	}
	// The runtime refuses a cgroup with processes, such as those of an earlier start.
	if err = la.procs.Kill(ctx, c.id); err != nil {
		return nil, fmt.Errorf("kill leftover processes of the previous run: %w", err)
	}
	run := la.dirs.RunDir(c.id)
	if err = errors.Join(os.RemoveAll(run), os.MkdirAll(filepath.Join(run, "files"), 0o711), la.procs.SaveCgroupParent(&r),
		shim.Fence(run, deadlinesOf(&r, la.deadline))); err != nil {
		return nil, fmt.Errorf("make run directory: %w", err)
	}
	j := la.jobs.StartJob(&r, spec, rootfs.Lower, binds)
	if err = la.jobs.AddCDI(&r, &j); err != nil {
		return nil, err
	}
	mounted, err := la.mounts.PrepareVolumes(ctx, &r, j.Root)
	defer mounted()
	if err != nil {
		return nil, err
	}
	spec.Process = nil // it is in the job already
	plan, err := la.jobs.Plan(&r, &j)
	if err != nil {
		return nil, err
	}
	waiting := c.takeWaiting()
	for _, a := range waiting {
		plan.Wants = append(plan.Wants, a.want)
	}
	proc, err := la.shims.Start(ctx, plan)
	if err != nil {
		for _, a := range waiting {
			a.conn <- nil
		}
		return nil, launch.MarkUnfit(err)
	}
	for i, a := range waiting {
		a.conn <- proc.Conns[i+1]
	}
	return proc, nil
}

// admit refuses an image that the node does not trust.
func (la *launcher) admit(ctx context.Context, ref, id string) error {
	if la.trust == nil {
		return nil
	}
	return la.trust(ctx, ref, id)
}
