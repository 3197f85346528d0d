package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/admin/engine"
	"skep/exec/containers"
	"skep/exec/syspaths"
	"skep/exec/volumes"
	"skep/pki/identity"
)

// Reset removes a stopped node from its machine: its containers, everything that it made
// in the kernel, its data and its identity. Foreign files in the data directory stay.
func Reset(ctx context.Context, path string, logs io.Writer) error {
	cfg, err := config.Load(path)
	if err != nil {
		return err
	}
	n := &node{cfg: cfg, logger: newLogger(cfg, levelOf(cfg), logs), journal: engine.NewJournal()}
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
	if err = n.removeContainers(ctx); err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	if err = n.leaveKernel(ctx); err != nil {
		return err
	}
	if err = volumes.UnmountedBelow(n.dir.join("volumes")); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	if _, err = n.volumes.Prune(ctx, true, nil); err != nil {
		return fmt.Errorf("remove volumes: %w", err)
	}
	left, err := n.dir.remove()
	if len(left) > 0 {
		n.logger.WarnContext(ctx, "kept what Skep did not make", "dir", n.dir.path, "names", strings.Join(left, " "))
	}
	return err
}

// Halt kills the containers of a stopped node and removes everything that it made in the
// kernel, as a restart of the machine would. The node continues from its data when it
// starts again. Halt works on a locked node, too, and if the node file is wrong or gone.
func Halt(ctx context.Context, path string, logs io.Writer) error {
	cfg := config.Default()
	dirs := startedWith(path)
	if len(dirs) == 0 {
		dirs = []string{dataDirIn(path)}
	}
	var errs []error
	for _, cfg.DataDir = range dirs {
		if isDataDir(cfg.DataDir) { // else it never ran
			errs = append(errs, halt(ctx, cfg, logs))
		}
	}
	return errors.Join(errs...)
}

func halt(ctx context.Context, cfg *config.Config, logs io.Writer) error {
	n := &node{cfg: cfg, logger: newLogger(cfg, levelOf(cfg), logs), journal: engine.NewJournal()}
	defer n.close()
	err := n.openLocked(ctx)
	switch {
	case err == nil:
		if err = n.openRuntime(ctx); err == nil {
			err = n.containers.Halt(ctx, 0)
		}
	case n.host != nil: // the keystore is locked, damaged or gone
		err = n.open(ctx, []step{{"swarm", n.openMembership}, {"kernel", n.prepareKernel}, {"containers", func(ctx context.Context) error {
			return containers.HaltSealed(ctx, containers.Config{RunDir: n.dir.join("run"), CgroupParent: n.cgroup()})
		}}, {"network", n.openNetworks}})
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
	v1, err := filepath.Glob(filepath.Join(syspaths.CgroupRoot, "*", name))
	if err != nil {
		return err
	}
	for _, dir := range append(v1, filepath.Join(syspaths.CgroupRoot, name)) {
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

// remove removes what the node made in the directory, and the directory if that was all.
// It returns the names of the rest. Nothing uses the directory any more.
func (d *dataDir) remove() (left []string, err error) {
	if err = d.unmountRun(); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return nil, fmt.Errorf("remove data directory: %w", err)
	}
	for _, e := range entries {
		path := d.join(e.Name())
		switch {
		case e.Name() == lockName: // last: it marks the directory as a node's
		case e.Name() == "volumes" && removeEmpty(path):
		case isOwnName(e.Name()):
			if err = volumes.UnmountedBelow(path); err == nil {
				err = os.RemoveAll(path)
			}
			if err != nil && !removeEmpty(path) {
				return nil, fmt.Errorf("remove data directory: %w", err)
			}
		default:
			left = append(left, e.Name())
		}
	}
	if err := os.Remove(d.join(lockName)); err != nil {
		return left, fmt.Errorf("remove data directory: %w", err)
	}
	removeEmpty(d.path)
	return left, nil
}

// removeEmpty removes a directory if it is empty, and reports whether it was. A mount point
// stays.
func removeEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > 0 {
		return false
	}
	_ = unix.Rmdir(dir)
	return true
}
