package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/admin/engine"
	"skep/appliance/base"
	"skep/appliance/config"
	"skep/exec/containers"
	"skep/exec/volumes"
	"skep/pki/identity"
)

// Reset removes a stopped node from its machine: its containers, everything that it made
// in the kernel, its data and its identity.
func Reset(ctx context.Context, path string, logs io.Writer) error {
	cfg, err := config.Load(path)
	if err != nil {
		return err
	}
	n := &node{cfg: cfg, logger: newLogger(cfg.Log, cfg.Hostname, logs), journal: engine.NewJournal()}
	defer n.close()
	err = n.openLocked(ctx)
	if n.host != nil && err != nil && !errors.Is(err, identity.ErrFormat) {
		n.keys, err = n.abandon() // nothing is left that needs the keys
	}
	if err == nil {
		err = n.openRuntime(ctx)
	}
	if err != nil {
		return err
	}
	if err := n.removeContainers(ctx); err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	if err := n.leaveKernel(ctx); err != nil {
		return err
	}
	return n.dir.remove()
}

// Halt kills the containers of a stopped node and removes everything that it made in the
// kernel, as a restart of the machine would. The node continues from its data when it
// starts again. Halt works on a locked node, too.
func Halt(ctx context.Context, path string, logs io.Writer) error {
	cfg, err := config.Load(path)
	if err != nil {
		return err
	}
	if _, none := os.Stat(cfg.DataDir); errors.Is(none, fs.ErrNotExist) {
		return nil // it never ran
	}
	n := &node{cfg: cfg, logger: newLogger(cfg.Log, cfg.Hostname, logs), journal: engine.NewJournal()}
	defer n.close()
	err = n.openLocked(ctx)
	switch {
	case errors.Is(err, identity.ErrLocked):
		err = n.open(ctx, []step{{"swarm", n.openMembership}, {"kernel", n.prepareKernel}, {"containers", func(ctx context.Context) error {
			return containers.HaltSealed(ctx, containers.Config{RunDir: n.dir.join("run"), CgroupParent: n.cgroup()})
		}}, {"network", n.openNetworks}})
	case err == nil:
		if err = n.openRuntime(ctx); err == nil {
			err = n.containers.Halt(ctx, 0)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(n.leaveKernel(ctx), n.dir.unmountRun())
}

// leaveKernel removes everything that the node made in the kernel. No container is left.
func (n *node) leaveKernel(ctx context.Context) error {
	if err := n.network.destroy(ctx); err != nil {
		return fmt.Errorf("remove networks: %w", err)
	}
	if err := removeCgroups(n.cgroup()); err != nil {
		return fmt.Errorf("remove cgroups: %w", err)
	}
	_ = removeCgroups(n.cgroup() + "-shims") // the last of them may be about to end
	return nil
}

// removeContainers removes every container. The engine runs meanwhile, because a removal
// waits until the container has ended.
func (n *node) removeContainers(ctx context.Context) error {
	list, err := n.containers.List(ctx, true, false)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	var watch errgroup.Group
	watch.Go(func() error { return n.containers.Run(running) })
	var removals errgroup.Group
	removals.SetLimit(16)
	for _, c := range list {
		removals.Go(func() error { return n.containers.Remove(ctx, c.ID, true, true) })
	}
	err = removals.Wait()
	stop()
	return errors.Join(err, watch.Wait())
}

// removeCgroups removes the node's empty cgroups from every hierarchy.
func removeCgroups(name string) error {
	v1, err := filepath.Glob(filepath.Join(base.CgroupRoot, "*", name))
	if err != nil {
		return err
	}
	for _, dir := range append(v1, filepath.Join(base.CgroupRoot, name)) {
		err = errors.Join(err, cgroups.RemovePath(dir))
	}
	return err
}

// unmountRun unmounts the directory of what ends with the machine.
func (d *dataDir) unmountRun() error {
	if err := unix.Unmount(d.join("run"), 0); err != nil {
		return fmt.Errorf("unmount %s: %w", d.join("run"), err)
	}
	return nil
}

// remove removes the directory. Nothing uses it any more.
func (d *dataDir) remove() error {
	if err := d.unmountRun(); err != nil {
		return err
	}
	if err := volumes.UnmountedBelow(d.path); err != nil {
		return fmt.Errorf("remove data directory: %w", err)
	}
	err := os.RemoveAll(d.path)
	if left, unread := os.ReadDir(d.path); errors.Is(err, unix.EBUSY) && unread == nil && len(left) == 0 {
		return nil // it is a file system of its own, and empty
	}
	if err != nil {
		return fmt.Errorf("remove data directory: %w", err)
	}
	return nil
}
