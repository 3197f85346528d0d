package process

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/link"
)

// The run directory has a directory with a socket for each proxy, and their empty root.
const (
	dirName      = "proxy"
	rootName     = "empty"
	socketSuffix = ".sock"
)

// fileID tells files and namespaces apart. The kernel does not reuse the number while a proxy uses the file.
func fileID(path string) (string, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return fmt.Sprintf("%d:%d", st.Dev, st.Ino), err
}

// identityFor returns the identity that a proxy needs for a namespace. One that is gone counts as none.
func (s *Supervisor) identityFor(namespace string) (id identity) {
	id.Program, _ = fileID(s.program) // without it no proxy starts
	if ns, err := fileID(namespace); err == nil && link.Pinned(namespace) {
		id.Namespace = ns
	}
	return id
}

// start starts a proxy that has neither sockets nor a Config.
func (s *Supervisor) start(id identity) (*instance, error) {
	if err := os.MkdirAll(filepath.Join(s.dir, rootName), 0o700); err != nil {
		return nil, err
	}
	name := strconv.FormatInt(time.Now().UnixNano(), 10) + socketSuffix
	in := &instance{identity: id, socket: filepath.Join(s.dir, name), pidfd: -1, exit: make(chan error, 1)}
	control, err := listen(in.socket)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	if in.conn, err = dial(in.socket); err != nil { // first, so that the proxy notices if the node dies now
		return nil, errors.Join(err, os.Remove(in.socket))
	}
	in.attach(s.wake)
	if err = s.spawn(in, control); err != nil {
		in.leave()
		return nil, errors.Join(err, os.Remove(in.socket))
	}
	return in, nil
}

func (s *Supervisor) spawn(in *instance, control *os.File) error {
	output, err := unix.MemfdCreate("proxy", unix.MFD_CLOEXEC) // a pipe would break with the node
	if err != nil {
		return err
	}
	in.output = os.NewFile(uintptr(output), "output")
	cmd := &exec.Cmd{
		Path: s.program, Args: []string{"skep", "proxy"}, Dir: "/", Stderr: in.output, ExtraFiles: []*os.File{control},
		Env: []string{
			rootVariable + "=" + filepath.Join(s.dir, rootName), programVariable + "=" + in.Program, namespaceVariable + "=" + in.Namespace,
			"GOMEMLIMIT=" + strconv.Itoa(heapLimit), "GOGC=400", "GORACE=halt_on_error=1",
		},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, PidFD: &in.pidfd},
	}
	begin := func() error {
		if err := restrictThread(); err != nil {
			return fmt.Errorf("drop capabilities: %w", err)
		}
		return cmd.Start()
	}
	if in.Namespace == "" {
		err = link.WithinNew(begin)
	} else {
		err = link.Within(s.config.Namespace, begin)
	}
	if err != nil {
		return err
	}
	if err = s.cfg.Confine(cmd.Process.Pid); err != nil {
		s.cfg.Logger.Warn("the proxy has no memory limit, and will be killed when Skep's system service stops", "err", err)
	}
	go func() { in.exit <- cmd.Wait() }() // ends with the proxy, which may outlive this process
	return nil
}

// Inherited reports whether an earlier process has left a proxy, which may have ended since.
func (s *Supervisor) Inherited() bool {
	entries, _ := os.ReadDir(s.dir) // it is missing if there never was a proxy
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), socketSuffix) })
}

// earlier connects to the proxies of earlier processes, the oldest first.
func (s *Supervisor) earlier() (all []*instance) {
	entries, _ := os.ReadDir(s.dir) // it is missing if there never was a proxy
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), socketSuffix) {
			continue
		}
		in := &instance{socket: filepath.Join(s.dir, e.Name())}
		var err error
		if in.conn, err = dial(in.socket); errors.Is(err, unix.ECONNREFUSED) {
			_ = os.Remove(in.socket)
		}
		if err != nil {
			continue
		}
		if in.pidfd, err = peer(in.conn); err != nil {
			_ = in.conn.Close()
			continue
		}
		in.attach(s.wake)
		all = append(all, in)
	}
	return all
}

// peer returns a descriptor of the proxy's process. It fails for one that is still starting, which ends
// by itself because its node has.
func peer(conn *net.UnixConn) (pidfd int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return -1, err
	}
	var who *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) { who, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if controlErr != nil || err != nil || who.Uid != User {
		return -1, errors.New("not a proxy")
	}
	return unix.PidfdOpen(int(who.Pid), 0)
}

// atSocket calls f with the address of a socket whose path may be too long for one.
func atSocket(path string, f func(*net.UnixAddr) error) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return f(&net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)), Net: "unix"})
}

func dial(path string) (conn *net.UnixConn, err error) {
	err = atSocket(path, func(a *net.UnixAddr) (err error) {
		conn, err = net.DialUnix(a.Net, nil, a)
		return err
	})
	return conn, err
}

func listen(path string) (file *os.File, err error) {
	err = atSocket(path, func(a *net.UnixAddr) error {
		l, err := net.ListenUnix(a.Net, a)
		if err != nil {
			return err
		}
		defer l.Close()
		l.SetUnlinkOnClose(false)
		file, err = l.File()
		return err
	})
	return file, err
}
