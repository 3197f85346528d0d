package hostos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
)

const (
	// dockerSocket is where clients of Docker look for the API, also as
	// /var/run/docker.sock. The first process listens there and passes the socket on as file 3.
	dockerSocket     = "/run/docker.sock"
	dockerSocketFile = 3
)

// Adapt adds listeners on the OS image: Docker's usual socket, and vsock for the
// hypervisor if the node file names no other address. A machine that cannot use its disk, or
// is about to install itself, waits instead of entering a swarm.
func Adapt(cfg *config.Config) error {
	if !upgrade.OnImage() {
		return nil
	}
	unix.CloseOnExec(dockerSocketFile)
	if _, err := unix.GetsockoptInt(dockerSocketFile, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err != nil {
		return fmt.Errorf("%s is set, but file descriptor %d is not a socket: %w", config.ImageVariable, dockerSocketFile, err)
	}
	if f := Findings(); f.NoData || f.Disk == "" && cfg.Install.Disk != "" {
		cfg.Swarm.Init, cfg.Swarm.Join = nil, nil
	}
	usual := slices.Equal(cfg.Admin.Listen, config.Default().Admin.Listen)
	cfg.Admin.Listen = append(cfg.Admin.Listen, config.Listener{Network: "unix", Address: dockerSocket})
	if _, err := os.Stat("/dev/vsock"); err == nil && usual {
		cfg.Admin.Listen = append(cfg.Admin.Listen, config.Listener{Network: "vsock", Address: "2375"})
	}
	return nil
}

// InheritedSockets returns the sockets that the first process listens on, by path.
func InheritedSockets() map[string]*os.File {
	if !upgrade.OnImage() {
		return nil
	}
	return map[string]*os.File{dockerSocket: os.NewFile(dockerSocketFile, dockerSocket)}
}

// InMemory reports whether what is written below a path of the OS image ends with the machine's run.
// Sockets and single files there are mounted to be read.
func InMemory(path string) bool {
	if info, err := os.Stat(path); !upgrade.OnImage() || err == nil && !info.IsDir() || strings.HasSuffix(path, ".sock") {
		return false
	}
	return slices.ContainsFunc([]string{"/etc/", "/run/", "/tmp/", "/var/run/"}, func(dir string) bool {
		return strings.HasPrefix(filepath.Clean(path)+"/", dir)
	})
}

// Configure makes the first process of the OS image follow a configuration.
func Configure(ctx context.Context, c *config.Config) error {
	if !upgrade.OnImage() {
		return nil
	}
	return initctl.Send(ctx, initctl.Socket, initctl.Request{Configure: new(initctl.SettingsOf(c))})
}
