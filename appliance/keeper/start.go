package keeper

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// releaseTime is for the kernel to release the sockets of a keeper that has ended. Until then
// they keep the run directory from being unmounted.
const releaseTime = 100 * time.Millisecond

// StartAlone is for a locked node. If containers run without a keeper, as after an upgrade
// from a release that has none, it starts one. That keeper knows no names.
func (l *Link) StartAlone() error {
	conn := dial(l.cfg.RunDir)
	if conn == nil && !anyRuns(readStates(l.cfg.RunDir)) {
		return nil
	}
	if conn == nil {
		var err error
		if conn, err = l.start(); err != nil {
			return err
		}
	}
	return conn.Close()
}

// EndEarlier ends the keeper of an earlier process, if there is one, and waits for that.
func (l *Link) EndEarlier() error {
	conn := dial(l.cfg.RunDir)
	if conn == nil {
		return nil
	}
	defer time.Sleep(releaseTime) //nolint:forbidigo // the kernel gives no sign to wait for
	return end(conn)
}

// end ends the keeper at the other end of conn, which may be nil.
func end(conn *net.UnixConn) error {
	if conn == nil {
		return nil
	}
	defer conn.Close()
	if send(conn, message{Kind: kindEnd}) == nil { // else it has just ended by itself
		_ = conn.SetReadDeadline(time.Now().Add(timeout))
		if _, err := receive(conn); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("stop keeper process: %w", err)
		}
	}
	return nil
}

// start starts a keeper and returns the connection to it.
func (l *Link) start() (*net.UnixConn, error) {
	listener, err := listen(l.cfg.RunDir)
	if err != nil {
		return nil, fmt.Errorf("start keeper process: %w", err)
	}
	defer listener.Close()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("start keeper process: %w", err)
	}
	theirs := os.NewFile(uintptr(fds[1]), "node")
	defer theirs.Close()
	conn, err := unixConn(os.NewFile(uintptr(fds[0]), "keeper"))
	if err != nil {
		return nil, fmt.Errorf("start keeper process: %w", err)
	}
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"skep", "keeper"}, Dir: "/",
		Env:         []string{variable + "=" + l.cfg.RunDir, "GOMAXPROCS=1", "GORACE=" + os.Getenv("GORACE")},
		ExtraFiles:  []*os.File{theirs, listener},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("start keeper process: %w", err), conn.Close())
	}
	if err := l.cfg.Detach(cmd.Process.Pid); err != nil {
		l.cfg.Logger.Warn("the keeper process will be killed when Skep's system service stops", "err", err)
	}
	go func() { _ = cmd.Wait() }() // ends with the keeper, which may outlive this process
	return conn, nil
}

// listen binds the socket at which later processes find the keeper.
func listen(dir string) (*os.File, error) {
	if err := os.Remove(filepath.Join(dir, socketName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := atSocket(dir, socketName, func(a *net.UnixAddr) (*net.UnixListener, error) { return net.ListenUnix(a.Net, a) })
	if err != nil {
		return nil, err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	return l.File()
}
