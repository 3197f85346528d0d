package hostos

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/store/datapath"
	"skep/store/labelspec"
)

// rebootTimeout limits how long a node delays its machine's reboot for tasks to move.
const rebootTimeout = 45 * time.Second

// Announcer tells the other side of the node's leases that the machine is ending, and calls handOver meanwhile.
type Announcer func(ctx context.Context, handOver func())

// Shutdown takes a node through the orderly end of its machine, under systemd or on the OS image. The zero value is
// ready for use.
type Shutdown struct {
	systemd   bool
	signalled atomic.Bool
	announcer atomic.Pointer[Announcer]
	node      atomic.Pointer[Maintenance] // nil while the node is locked
}

// UnderSystemd reports whether systemd has started the node. It is valid after [Shutdown.Outlast].
func (s *Shutdown) UnderSystemd() bool { return s.systemd }

// Signalled reports whether systemd or the first process has told the node to end.
func (s *Shutdown) Signalled() bool { return s.signalled.Load() }

// SetAnnouncer is called once the node has its data directory.
func (s *Shutdown) SetAnnouncer(a Announcer) { s.announcer.Store(&a) }

// SetNode is called once the node is unlocked and its parts run.
func (s *Shutdown) SetNode(n *Maintenance) { s.node.Store(n) }

// Outlast returns a context that ends after ctx. If the node is stopped because its machine ends, it hands its volumes
// over in between.
func (s *Shutdown) Outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.systemd = os.Getenv("NOTIFY_SOCKET") != ""; !s.systemd && !upgrade.OnImage() {
		return ctx, func() {}
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		defer cancel()
		s.signalled.Store(true)
		// A disk that hangs can block any step, whatever its context says.
		limit := time.AfterFunc(handOverTimeout+time.Minute, cancel)
		defer limit.Stop()
		if !s.systemd {
			done := initctl.Ending()
			defer done()
			s.leave(longer)
		} else if systemdEnds(longer) {
			s.leave(longer)
		}
	})
	return longer, func() { stop(); cancel() }
}

// leave does what a node owes to the swarm before its machine ends.
func (s *Shutdown) leave(ctx context.Context) {
	announce, n := s.announcer.Load(), s.node.Load()
	if announce == nil {
		return
	}
	if n == nil {
		(*announce)(ctx, func() {}) // without keys no sync can be sent, so the volumes have to wait
		return
	}
	n.Volumes.BeginShutdown()
	(*announce)(ctx, func() {
		var handing sync.WaitGroup
		defer handing.Wait()
		handing.Go(func() { n.HandOver(ctx) })
		bounded, done := context.WithTimeout(ctx, rebootTimeout)
		defer done()
		// In maintenance, tasks wait for their volumes, and floating addresses move first. A machine that is powered
		// off, by a UPS or to be resized, usually comes back too. For the OS image, see [System.AwaitEnd].
		if s.systemd && (n.hasAddress() || n.tasksHaveVolumes(bounded)) {
			n.Begin(bounded)
		}
	})
}

// systemdEnds reports whether systemd is about to end the machine.
func systemdEnds(ctx context.Context) bool {
	// On a busy machine systemd answers late while it stops all services. Without the answer, tasks leave their volumes.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	jobs, _ := exec.CommandContext(ctx, "systemctl", "list-jobs", "--no-legend", "--full").Output() // then there are none
	targets := []string{"poweroff.target", "halt.target", "reboot.target", "kexec.target", "soft-reboot.target"}
	return slices.ContainsFunc(strings.Fields(string(jobs)), func(unit string) bool { return slices.Contains(targets, unit) })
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
		if labelspec.TaskOf(c.Labels, c.Names...) != "" && slices.ContainsFunc(c.Mounts, hasData) {
			return true
		}
	}
	return false
}
