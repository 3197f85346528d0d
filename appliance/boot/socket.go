package boot

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// dockerSocket is where Docker clients look for the API (/var/run is a link to /run).
const dockerSocket = "/run/docker.sock"

// listenDocker returns a socket that listens at [dockerSocket]. The node serves the API on it, but the init process
// owns it: containers bind-mount the socket, so it must stay the same when the node restarts. Requests that arrive
// during a restart wait.
func listenDocker() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", dockerSocket, err)
	}
	f := os.NewFile(uintptr(fd), dockerSocket)
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: dockerSocket}); err == nil {
		err = os.Chmod(dockerSocket, 0o660)
	}
	if err == nil {
		err = unix.Listen(fd, 128)
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("listen on %s: %w", dockerSocket, err)
	}
	return f, nil
}
