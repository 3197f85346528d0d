package hostos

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

	"skep/store/datapath"
)

// rebootTimeout limits how long a node delays its machine's reboot.
const rebootTimeout = 45 * time.Second

// Unit is the node as a service of systemd. The zero value is ready for use.
type Unit struct {
	started bool
	node    atomic.Pointer[Maintenance] // nil until DrainOnReboot
}

// Started reports whether systemd has started the node. It is valid after [Unit.ThroughReboot].
func (u *Unit) Started() bool { return u.started }

// DrainOnReboot names the node to drain, once it is unlocked and its parts run.
func (u *Unit) DrainOnReboot(n *Maintenance) { u.node.Store(n) }

// ThroughReboot returns a context that ends after ctx. If systemd stops the node to reboot or power off the
// machine, the node begins maintenance in between, so that tasks wait for their volumes, and floating
// addresses move first.
func (u *Unit) ThroughReboot(ctx context.Context) (context.Context, context.CancelFunc) {
	if u.started = os.Getenv("NOTIFY_SOCKET") != ""; !u.started {
		return ctx, func() {}
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		defer cancel()
		n := u.node.Load()
		if n == nil || !shuttingDown(longer) {
			return
		}
		bounded, done := context.WithTimeout(longer, rebootTimeout)
		defer done()
		if n.hasAddress() || n.tasksHaveVolumes(bounded) {
			n.Begin(bounded)
		}
	})
	return longer, func() { stop(); cancel() }
}

// shuttingDown reports whether systemd is about to end the machine. One that is powered off, by a UPS or to
// be resized, usually comes back too.
func shuttingDown(ctx context.Context) bool {
	// On a busy machine systemd answers late while it stops all services. Without the answer, tasks leave their volumes.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	jobs, err := exec.CommandContext(ctx, "systemctl", "list-jobs", "--no-legend", "--full").Output()
	return err == nil && slices.ContainsFunc(strings.Fields(string(jobs)), func(unit string) bool {
		return slices.Contains([]string{"reboot.target", "kexec.target", "soft-reboot.target", "poweroff.target", "halt.target"}, unit)
	})
}

// tasksHaveVolumes reports whether a task on this node mounts a volume, or writes to a directory of the node.
func (n *Maintenance) tasksHaveVolumes(ctx context.Context) bool {
	list, err := n.Containers.List(ctx, true, false)
	if err != nil {
		return false
	}
	hasData := func(m container.MountPoint) bool {
		return m.Type == mount.TypeVolume || m.Type == mount.TypeBind && m.RW && datapath.Is(m.Source)
	}
	for _, c := range list {
		if c.Labels["com.docker.swarm.task.id"] != "" && slices.ContainsFunc(c.Mounts, hasData) {
			return true
		}
	}
	return false
}
