package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sync/errgroup"

	"skep/appliance/datadir"
	"skep/exec/containers"
	"skep/exec/syspaths"
	"skep/exec/volumes"
)

// resetNode has the open parts of a node that does not run.
type resetNode struct {
	Dir *datadir.Dir
	// Containers and Volumes are needed only by Remove.
	Containers *containers.Engine
	Volumes    *volumes.Store
	// DestroyNetworks removes the node's networks from the kernel.
	DestroyNetworks func(context.Context) error
	Logger          *slog.Logger
}

// Remove removes the node's containers, everything that it made in the kernel, and its data.
func (n resetNode) Remove(ctx context.Context) error {
	if err := n.removeContainers(ctx); err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	if err := n.leaveKernel(ctx); err != nil {
		return err
	}
	if err := volumes.UnmountedBelow(n.Dir.Join("volumes")); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	if lost := volumes.OfSwarm(n.Dir.Join("volumes")); len(lost) > 0 {
		n.Logger.WarnContext(ctx, "removing data of the swarm's volumes", "volumes", strings.Join(lost, ", "))
	}
	if _, err := n.Volumes.Prune(ctx, true, nil); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	if err := n.Volumes.Purge(); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	left, err := n.Dir.Remove()
	if len(left) > 0 {
		n.Logger.WarnContext(ctx, "kept what Skep did not make", "dir", n.Dir.Path(), "names", strings.Join(left, " "))
	}
	return err
}

// Halt removes what a restart of the machine would remove. The containers must have ended.
func (n resetNode) Halt(ctx context.Context) error {
	return errors.Join(n.leaveKernel(ctx), n.Dir.UnmountRun())
}

// leaveKernel removes everything that the node made in the kernel. No container is left.
func (n resetNode) leaveKernel(ctx context.Context) error {
	if err := n.DestroyNetworks(ctx); err != nil {
		return fmt.Errorf("remove networks: %w", err)
	}
	if err := removeCgroups(n.Dir.Cgroup()); err != nil {
		return fmt.Errorf("remove cgroups: %w", err)
	}
	_ = removeCgroups(n.Dir.Cgroup() + "-proxy") // as below
	_ = removeCgroups(n.Dir.Cgroup() + "-shims") // the last of them may be about to end
	return nil
}

// removeContainers removes every container. The engine runs meanwhile, because a removal
// waits until the container has ended.
func (n resetNode) removeContainers(ctx context.Context) error {
	list, err := n.Containers.List(ctx, true, false)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	var watch errgroup.Group
	watch.Go(func() error { return n.Containers.Run(running) })
	var removals errgroup.Group
	removals.SetLimit(16)
	for _, c := range list {
		removals.Go(func() error { return n.Containers.Remove(ctx, c.ID, true, true) })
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
