package workloads

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sync/errgroup"

	"skep/exec/syspaths"
	"skep/exec/volumes"
)

// Remove removes a stopped node's containers, everything that it made in the kernel, and its data.
func (w *Workloads) Remove(ctx context.Context) error {
	if err := w.removeContainers(ctx); err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	if err := w.leaveKernel(ctx); err != nil {
		return err
	}
	if err := volumes.UnmountedBelow(w.machine.Dir.Join("volumes")); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	if lost := volumes.OfSwarm(w.machine.Dir.Join("volumes")); len(lost) > 0 {
		w.logger.WarnContext(ctx, "deleting the data of swarm volumes", "volumes", strings.Join(lost, ", "))
	}
	if _, err := w.Volumes.Prune(ctx, true, nil); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	if err := w.Volumes.Purge(); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	left, err := w.machine.Dir.Remove()
	if len(left) > 0 {
		w.logger.WarnContext(ctx, "kept files in the data directory that Skep did not create", "dir", w.machine.Dir.Path(), "names", strings.Join(left, " "))
	}
	return err
}

// Halt removes what a restart of the machine would remove. The containers must have ended.
func (w *Workloads) Halt(ctx context.Context) error {
	return errors.Join(w.leaveKernel(ctx), w.machine.Dir.UnmountRun())
}

// leaveKernel removes everything that the node made in the kernel. No container is left.
func (w *Workloads) leaveKernel(ctx context.Context) error {
	if err := w.network.Destroy(ctx); err != nil {
		return fmt.Errorf("remove networks: %w", err)
	}
	if err := removeCgroups(w.machine.Dir.Cgroup()); err != nil {
		return fmt.Errorf("remove cgroups: %w", err)
	}
	_ = removeCgroups(w.machine.Dir.Cgroup() + "-proxy") // as below
	_ = removeCgroups(w.machine.Dir.Cgroup() + "-shims") // the last of them may be about to end
	return nil
}

// removeContainers removes every container. The engine runs meanwhile, because a removal
// waits until the container has ended.
func (w *Workloads) removeContainers(ctx context.Context) error {
	list, err := w.Containers.List(ctx, true, false)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	var watch errgroup.Group
	watch.Go(func() error { return w.Containers.Run(running) })
	var removals errgroup.Group
	removals.SetLimit(16)
	for _, c := range list {
		removals.Go(func() error { return w.Containers.Remove(ctx, c.ID, true, true) })
	}
	err = removals.Wait()
	stop()
	return errors.Join(err, watch.Wait())
}

// removeCgroups removes the node's empty cgroups from every hierarchy.
func removeCgroups(name string) error {
	v1, err := filepath.Glob(filepath.Join(syspaths.CgroupRoot, "*", name))
	if err != nil {
		return err
	}
	for _, dir := range append(v1, filepath.Join(syspaths.CgroupRoot, name)) {
		err = errors.Join(err, cgroups.RemovePath(dir))
	}
	return err
}
