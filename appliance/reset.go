package appliance

import (
	"context"
	"errors"
	"io"
	"path/filepath"

	"skep/admin/config"
	"skep/appliance/datadir"
	"skep/exec/containers"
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
	n := newNode(cfg, logs)
	defer n.close()
	err = n.openLocked(ctx)
	if n.machine.Host != nil && err != nil && !errors.Is(err, identity.ErrFormat) {
		n.member.Keys, err = n.machine.LeaveWithoutKey() // nothing is left that needs the keys
	}
	if err == nil {
		err = n.openRuntime(ctx)
	}
	if err != nil {
		return err
	}
	return n.workloads.Remove(ctx)
}

// SwarmVolumes describes what the node of a node file has of the swarm's volumes, which [Reset]
// would delete.
func SwarmVolumes(path string) []string {
	return volumes.OfSwarm(filepath.Join(datadir.NamedIn(path), "volumes"))
}

// Halt kills the containers of a stopped node and removes everything that it made in the
// kernel, as a restart of the machine would. The node continues from its data when it
// starts again. Halt works on a locked node, too, and if the node file is wrong or gone.
func Halt(ctx context.Context, path string, logs io.Writer) error {
	cfg := config.Default()
	dirs := datadir.StartedWith(path)
	if len(dirs) == 0 {
		dirs = []string{datadir.NamedIn(path)}
	}
	var errs []error
	for _, cfg.DataDir = range dirs {
		if datadir.Used(cfg.DataDir) { // else it never ran
			errs = append(errs, halt(ctx, cfg, logs))
		}
	}
	return errors.Join(errs...)
}

func halt(ctx context.Context, cfg *config.Config, logs io.Writer) error {
	n := newNode(cfg, logs)
	defer n.close()
	err := n.openLocked(ctx)
	if n.machine.Dir != nil {
		n.machine.AnnounceEnd(ctx, func() {}) // the node's process may have been stopped before the shutdown began
	}
	switch {
	case err == nil:
		if err = n.openRuntime(ctx); err == nil {
			err = n.workloads.Containers.Halt(ctx, 0)
		}
	case n.machine.Host != nil: // the keystore is locked, damaged or gone
		err = n.open(ctx, []step{{"swarm", n.openMembership}, {"kernel", n.network.Prepare}, {"containers", func(ctx context.Context) error {
			return containers.HaltSealed(ctx, containers.Config{RunDir: n.machine.Dir.Join("run"), CgroupParent: n.machine.Dir.Cgroup()})
		}}, {"network", n.network.Open}})
	}
	if err != nil {
		return err
	}
	return n.workloads.Halt(ctx)
}
