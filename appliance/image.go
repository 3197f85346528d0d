package appliance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/upgrade"
)

const (
	// dockerSocket is where clients of Docker look for the API, also as
	// /var/run/docker.sock. The first process listens there and passes the socket on as file 3.
	dockerSocket     = "/run/docker.sock"
	dockerSocketFile = 3
)

// onImage adds listeners on the OS image: Docker's usual socket, and vsock for the
// hypervisor if the node file names no other address. A machine that cannot use its disk, or
// is about to install itself, waits instead of entering a swarm.
func onImage(cfg *config.Config) error {
	if !upgrade.OnImage() {
		return nil
	}
	unix.CloseOnExec(dockerSocketFile)
	if _, err := unix.GetsockoptInt(dockerSocketFile, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err != nil {
		return fmt.Errorf("%s is set, but file %d is no socket: %w", config.ImageVariable, dockerSocketFile, err)
	}
	if f := machineFindings(); f.NoData || f.Disk == "" && cfg.Install.Disk != "" {
		cfg.Swarm.Init, cfg.Swarm.Join = nil, nil
	}
	usual := slices.Equal(cfg.Admin.Listen, config.Default().Admin.Listen)
	cfg.Admin.Listen = append(cfg.Admin.Listen, config.Listener{Network: "unix", Address: dockerSocket})
	if _, err := os.Stat("/dev/vsock"); err == nil && usual {
		cfg.Admin.Listen = append(cfg.Admin.Listen, config.Listener{Network: "vsock", Address: "2375"})
	}
	return nil
}

// inheritedSockets returns the sockets that the first process listens on, by path.
func inheritedSockets() map[string]*os.File {
	if !upgrade.OnImage() {
		return nil
	}
	return map[string]*os.File{dockerSocket: os.NewFile(dockerSocketFile, dockerSocket)}
}

// inMemory reports whether what is written below a path of the OS image ends with the machine's run.
// Sockets and single files there are mounted to be read.
func inMemory(path string) bool {
	if info, err := os.Stat(path); !upgrade.OnImage() || err == nil && !info.IsDir() || strings.HasSuffix(path, ".sock") {
		return false
	}
	return slices.ContainsFunc([]string{"/etc/", "/run/", "/tmp/", "/var/run/"}, func(dir string) bool {
		return strings.HasPrefix(filepath.Clean(path)+"/", dir)
	})
}

// machineGrace is the time that containers have to stop when the machine ends.
const machineGrace = 30 * time.Second

// runWithMachine runs the node of an OS image, which ends only with the machine. At the
// end it informs the swarm, so that other nodes take over its tasks at once, and then
// stops the containers.
func (n *node) runWithMachine(ctx context.Context, parts []part) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		n.membership.Farewell(inner)
		cancel()
	})
	defer stop()
	err := n.run(inner, parts)
	if ctx.Err() == nil {
		return err // it failed, and is started again
	}
	// The last seconds are for the kernel to end what was killed.
	ending, done := context.WithTimeout(context.WithoutCancel(ctx), machineGrace+5*time.Second)
	defer done()
	return errors.Join(err, n.containers.Halt(ending, machineGrace))
}
