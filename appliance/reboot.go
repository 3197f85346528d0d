package appliance

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

// rebootTimeout limits how long a node delays its machine's reboot. The unit allows 2 minutes.
const rebootTimeout = 45 * time.Second

// unit is the state of a node as a service of systemd.
type unit struct {
	// started: systemd has started the node.
	started bool
	// running: the node is unlocked, and its parts run.
	running atomic.Bool
}

// throughReboot returns a context that ends after ctx. If systemd stops the node to reboot the
// machine, the node begins maintenance in between, so that tasks wait for their volumes.
func (n *node) throughReboot(ctx context.Context) (context.Context, context.CancelFunc) {
	if n.unit.started = os.Getenv("NOTIFY_SOCKET") != ""; !n.unit.started {
		return ctx, func() {}
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		defer cancel()
		bounded, done := context.WithTimeout(longer, rebootTimeout)
		defer done()
		if !n.unit.running.Load() || n.system != nil || !rebooting(bounded) || !n.tasksHaveVolumes(bounded) {
			return
		}
		if err := n.beginMaintenance(bounded); err != nil {
			n.logger.WarnContext(ctx, "restarting while tasks run on this node", "err", err)
		}
	})
	return longer, func() { stop(); cancel() }
}

// rebooting reports whether systemd is about to restart the machine. A machine that is powered
// off is not expected back.
func rebooting(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	jobs, err := exec.CommandContext(ctx, "systemctl", "list-jobs", "--no-legend", "--full").Output()
	return err == nil && slices.ContainsFunc(strings.Fields(string(jobs)), func(unit string) bool {
		return unit == "reboot.target" || unit == "kexec.target" || unit == "soft-reboot.target"
	})
}

// tasksHaveVolumes reports whether a task on this node mounts a volume.
func (n *node) tasksHaveVolumes(ctx context.Context) bool {
	list, err := n.containers.List(ctx, true, false)
	if err != nil {
		return false
	}
	for _, c := range list {
		if c.Labels["com.docker.swarm.task.id"] != "" &&
			slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.Type == mount.TypeVolume }) {
			return true
		}
	}
	return false
}
