package hostos

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/config"
	"skep/admin/engine/skepapi"
	"skep/admin/osimage"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/nextboot"
	"skep/appliance/nodefile"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// healthyMarker is the file that confirms to PID 1 that an update is healthy.
	healthyMarker = "/run/skep/healthy"
	espMount      = "/run/skep/esp"
	// replyDelay is the time for the reply to a request before its restart begins.
	replyDelay = time.Second
)

var _ skepapi.OS = (*System)(nil)

// Config has what the system needs of a node that may still be locked.
type Config struct {
	// Dir is the directory for downloads and notes of updates.
	Dir string
	// Version is the node's, and UpdateKey the public key for updates that its build has set.
	Version, UpdateKey string
	File               *nodefile.File
	// Install is the node file's section at the start of the process.
	Install  config.Install
	Flaws    *nodefile.Flaws
	NextBoot *nextboot.Checker
	Logger   *slog.Logger
}

// Node has what the system needs of a node that is unlocked.
type Node struct {
	Healthy func(context.Context) error
	// ID returns "" if the node is in no swarm.
	ID func() string
	// Drain moves the node's tasks to other nodes if possible, and hands its volumes over.
	Drain func(context.Context)
}

// System is the OS image that the node runs on. It is opened before the node is
// unlocked, and restarts the machine only from [System.AwaitEnd].
type System struct {
	*upgrade.System
	cfg Config
	// node is nil while the node is locked, which counts as healthy.
	node atomic.Pointer[Node]
	// next receives the one signal to PID 1 that ends the machine's run.
	next   chan syscall.Signal
	ending atomic.Bool
}

// Open detects the OS image. It returns nil if the machine does not run one.
func Open(c Config) (*System, error) {
	booted, err := upgrade.Detect()
	if errors.Is(err, upgrade.ErrNoImage) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s := &System{cfg: c, next: make(chan syscall.Signal, 1)}
	s.System = upgrade.New(upgrade.Config{
		Booted: booted, Version: c.Version, Dir: c.Dir, Marker: healthyMarker,
		With:    upgrade.MountESP(Findings().Disk, espMount),
		Logger:  c.Logger.With("part", "system"),
		Network: func() upgrade.Network { return network("/sys") },
		Restart: s.Restart,
		BeforeLoader: func(ctx context.Context) error {
			return initctl.Send(ctx, initctl.Socket, initctl.Request{LoaderChanges: true})
		},
	})
	return s, nil
}

// SetNode is called when the node is unlocked.
func (s *System) SetNode(n Node) { s.node.Store(&n) }

// ConfirmUpdate confirms an update once the node is healthy.
func (s *System) ConfirmUpdate(ctx context.Context) error {
	return s.Run(ctx, func() error {
		if f := Findings(); f.Locked && f.Encryption == config.ByTPM {
			return errors.New("the TPM cannot unlock the data partition")
		}
		if n := s.node.Load(); n != nil {
			return n.Healthy(ctx)
		}
		return nil
	})
}

// AwaitEnd waits for a request to restart or power off the machine. It then drains the
// node and signals PID 1.
func (s *System) AwaitEnd(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case signal := <-s.next:
		_ = pace.Pause(ctx, replyDelay) // the machine's run ends in any case
		// A locked node cannot reach managers.
		if n := s.node.Load(); n != nil {
			n.Drain(ctx)
		}
		s.cfg.Logger.InfoContext(ctx, "asking the init process to reboot or power off the machine", "signal", signal)
		return syscall.Kill(1, signal)
	}
}

// end requests the signal to PID 1 that ends the machine's run.
func (s *System) end(signal syscall.Signal) error {
	if !s.ending.CompareAndSwap(false, true) {
		return errkind.Errorf(errdefs.ErrConflict, "this machine is about to restart or power off")
	}
	s.next <- signal // does not block: size 1, and sent once
	return nil
}

// Reboot implements [skepapi.OS].
func (s *System) Reboot(ctx context.Context, force bool) error {
	if !force {
		if err := s.cfg.NextBoot.CheckReboot(); err != nil {
			return err
		}
	}
	return s.Restart(ctx)
}

func (s *System) vet(force bool) upgrade.Vet {
	if force {
		return nil
	}
	return s.cfg.NextBoot.CheckSystem
}

// Restart restarts the machine without a check.
func (s *System) Restart(context.Context) error { return s.end(syscall.SIGTERM) }

// PowerOff implements [skepapi.OS].
func (s *System) PowerOff(context.Context) error { return s.end(syscall.SIGUSR2) }

// Rollback implements [skepapi.OS].
func (s *System) Rollback(ctx context.Context, force bool) (object.OSSystem, error) {
	to, err := s.System.Rollback(ctx, s.vet(force))
	if err != nil {
		return to, err
	}
	return to, s.Restart(ctx)
}

// Logs implements [skepapi.OS].
func (s *System) Logs(w io.Writer, kind string) error {
	if !slices.Contains(osimage.LogKinds(), kind) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "unknown log %q: expected one of %s", kind, strings.Join(osimage.LogKinds(), ", "))
	}
	return osimage.CopyLog(w, osimage.LogDir, kind)
}

// Install implements [skepapi.OS].
func (s *System) Install(ctx context.Context, i skepapi.OSInstall, tell func(string)) error {
	return from(ctx, i.URL, i.Body, func(r io.Reader) error {
		return upgrade.Install(ctx, upgrade.Installation{
			Image: r, SHA256: i.SHA256, Disk: i.Disk, Force: i.Force,
			NodeFile: nodeFile, Beside: besideNodeFile, Mount: filepath.Join(filepath.Dir(espMount), "config"),
		}, tell)
	})
}

// Reset implements [skepapi.OS].
func (s *System) Reset(ctx context.Context, force bool) error {
	if n := s.node.Load(); !force && n != nil && n.ID() != "" {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "this node is part of a swarm: leave it first, or use --force")
	}
	if err := upgrade.ForgetData(Findings().Disk); err != nil {
		return err
	}
	return s.Restart(ctx)
}

// Paths of the node file, and of the files that belong to it, on the OS image.
const (
	nodeFile       = "/etc/swarm.yaml"
	besideNodeFile = "/etc/skep"
)
