package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"aead.dev/minisign"
	"github.com/containerd/errdefs"

	"skep/admin/config"
	"skep/admin/engine"
	"skep/admin/osimage/bundle"
	"skep/admin/osimage/logs"
	"skep/appliance/boot/initctl"
	"skep/appliance/upgrade"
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

// osImage is the OS image that the node runs on. It is opened before the node is
// unlocked, and restarts the machine only from [node.followSystem].
type osImage struct {
	*upgrade.System
	n *node
	// health checks the node. It is nil while the node is locked, which counts as healthy.
	health atomic.Pointer[func(context.Context) error]
	// next receives the one signal to PID 1 that ends the machine's run.
	next   chan syscall.Signal
	ending atomic.Bool
}

var _ engine.OS = (*osImage)(nil)

// openSystem detects the OS image.
func (n *node) openSystem(context.Context) error {
	booted, err := upgrade.Detect()
	if errors.Is(err, upgrade.ErrNoImage) {
		return nil
	}
	if err != nil {
		return err
	}
	n.system = &osImage{n: n, next: make(chan syscall.Signal, 1), System: upgrade.New(upgrade.Config{
		Booted: booted, Version: Version, Dir: n.dir.Join("os"), Marker: healthyMarker,
		With:   upgrade.MountESP(machineFindings().Disk, espMount),
		Logger: n.logger.With("part", "system"),
		BeforeLoader: func(ctx context.Context) error {
			return initctl.Send(ctx, initctl.Socket, initctl.Request{LoaderChanges: true})
		},
	})}
	return nil
}

// os returns the OS image for the API, nil if the machine does not run one.
func (n *node) os() engine.OS {
	if n.system == nil {
		return nil
	}
	return n.system
}

// followSystem confirms an update that is healthy, and restarts or powers off the machine
// when requested.
func (n *node) followSystem(ctx context.Context) error {
	s := n.system
	if s == nil {
		return nil
	}
	return n.run(ctx, []part{
		{"slots", func(ctx context.Context) error {
			return s.Run(ctx, func() error {
				if f := machineFindings(); f.Locked && f.Encryption == config.ByTPM {
					return errors.New("the TPM does not open the data partition")
				}
				if check := s.health.Load(); check != nil {
					return (*check)(ctx)
				}
				return nil
			})
		}},
		{"install", s.installUnattended},
		{"reserve", keepReserve},
		{"power", func(ctx context.Context) error {
			select {
			case <-ctx.Done():
				return nil
			case signal := <-s.next:
				s.leaveService(ctx)
				n.logger.InfoContext(ctx, "asking PID 1 to end the machine's run", "signal", signal)
				return syscall.Kill(1, signal)
			}
		}},
	})
}

// leaveService moves the node's tasks to other nodes if possible.
func (s *osImage) leaveService(ctx context.Context) {
	_ = pace.Pause(ctx, replyDelay) // the next step fails if ctx has ended
	if s.health.Load() == nil {
		return // a locked node cannot reach managers
	}
	s.n.maintenance.Begin(ctx)
}

// end requests the signal to PID 1 that ends the machine's run.
func (s *osImage) end(signal syscall.Signal) error {
	if !s.ending.CompareAndSwap(false, true) {
		return errkind.Errorf(errdefs.ErrConflict, "this machine is about to restart or power off")
	}
	s.next <- signal // does not block: size 1, and sent once
	return nil
}

// Restart implements [engine.OS].
func (s *osImage) Restart(context.Context) error { return s.end(syscall.SIGTERM) }

// PowerOff implements [engine.OS].
func (s *osImage) PowerOff(context.Context) error { return s.end(syscall.SIGUSR2) }

// Rollback implements [engine.OS].
func (s *osImage) Rollback(ctx context.Context) (object.OSSystem, error) {
	to, err := s.System.Rollback(ctx)
	if err != nil {
		return to, err
	}
	return to, s.Restart(ctx)
}

// Update implements [engine.OS].
func (s *osImage) Update(ctx context.Context, u engine.OSUpdate, tell func(string)) error {
	keys, err := s.keys(u.Key)
	if err != nil {
		return err
	}
	if u.URL != "" {
		tell("Fetching " + u.URL)
	}
	return from(ctx, u.URL, u.Body, func(r io.Reader) error {
		to, err := s.System.Update(ctx, r, keys, tell)
		if err != nil {
			return err
		}
		tell(fmt.Sprintf("Restarting with %s", to.Version))
		return s.Restart(ctx)
	})
}

// keys returns the keys that may have signed an update.
func (s *osImage) keys(also string) (keys []minisign.PublicKey, err error) {
	named, err := s.n.file.Config().OS.Key()
	if err != nil {
		return nil, fmt.Errorf("os.update_key: %w", err)
	}
	for name, text := range map[string]string{"the build's key": UpdateKey, "os.update_key": named, "key": also} {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		key, err := bundle.ParseKey(text)
		if err != nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%s: %v", name, err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// from calls do with the content at url, or with body if url is empty.
func from(ctx context.Context, url string, body io.Reader, do func(io.Reader) error) error {
	if url == "" {
		return do(body)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "%v", err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return errkind.Errorf(errdefs.ErrUnavailable, "get %s: %s", url, resp.Status)
	}
	return do(resp.Body)
}

// Logs implements [engine.OS].
func (s *osImage) Logs(w io.Writer, kind string) error {
	if !slices.Contains(logs.Kinds(), kind) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "no log %q: want one of %s", kind, strings.Join(logs.Kinds(), ", "))
	}
	return logs.Copy(w, logs.Dir, kind)
}

// Install implements [engine.OS].
func (s *osImage) Install(ctx context.Context, i engine.OSInstall, tell func(string)) error {
	return from(ctx, i.URL, i.Body, func(r io.Reader) error {
		return upgrade.Install(ctx, upgrade.Installation{
			Image: r, SHA256: i.SHA256, Disk: i.Disk, Force: i.Force,
			NodeFile: nodeFile, Beside: besideNodeFile, Mount: filepath.Join(filepath.Dir(espMount), "config"),
		}, tell)
	})
}

// Reset implements [engine.OS].
func (s *osImage) Reset(ctx context.Context, force bool) error {
	if m := s.n.membership; !force && s.health.Load() != nil && m.NodeID() != "" {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "this node is part of a swarm: leave it first, or use --force")
	}
	if err := upgrade.ForgetData(machineFindings().Disk); err != nil {
		return err
	}
	return s.Restart(ctx)
}

// Paths of the node file, and of the files that belong to it, on the OS image.
const (
	nodeFile       = "/etc/swarm.yaml"
	besideNodeFile = "/etc/skep"
)
