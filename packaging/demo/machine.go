package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// machine stands in for a server. It has its own namespaces, so killing its init process is like a
// power failure: the node and its containers die, and only its disk remains.
type machine struct {
	number  int
	cgroups []string
	init    *exec.Cmd     // nil while the machine is off
	exited  chan struct{} // closed when all of its processes have exited
}

func (m *machine) name() string    { return "mgr" + strconv.Itoa(m.number) }
func (m *machine) address() string { return subnetPrefix + strconv.Itoa(m.number) }

// socket returns the host's path to the node's API socket.
func (m *machine) socket() string {
	return fmt.Sprintf("/proc/%d/root/run/skep.sock", m.init.Process.Pid)
}

// start runs [runInit] in new namespaces.
func (m *machine) start(ctx context.Context) error {
	log, err := os.OpenFile(m.name()+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", append([]string{"-machine", strconv.Itoa(m.number)}, m.cgroups...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &unix.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		Setsid:     true,
		Pdeathsig:  unix.SIGKILL, // the machine stops even if the demo is killed
	}
	if err = cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", m.name(), err)
	}
	m.init = cmd
	m.exited = make(chan struct{})
	go func() {
		_ = cmd.Wait() // the reason is in the log
		close(m.exited)
	}()
	return nil
}

// hasExited reports whether the machine was started and has no processes left.
func (m *machine) hasExited() bool {
	select {
	case <-m.exited:
		return m.init != nil
	default:
		return false
	}
}

// kill kills all processes of the machine, and waits until they and their cgroups are gone.
func (m *machine) kill() error {
	if m.init == nil {
		return nil
	}
	_ = m.init.Process.Kill() // it may have exited
	unplug(m)
	for deadline := time.Now().Add(stepTimeout); ; <-time.After(20 * time.Millisecond) {
		var err error
		if !m.hasExited() {
			err = fmt.Errorf("%s still has processes", m.name())
		}
		for _, dir := range m.cgroups {
			err = errors.Join(err, removeCgroup(dir))
		}
		if err == nil || time.Now().After(deadline) {
			m.init = nil
			return err
		}
	}
}

// runInit is process 1 of a machine. It sets the machine up, and reaps orphans until the node exits.
func runInit(ctx context.Context, m *machine, cgroups []string) error {
	if err := mount("proc", "/proc", ""); err != nil {
		return err
	}
	for _, dir := range cgroups {
		if err := enterCgroup(dir); err != nil {
			return err
		}
	}
	if err := plugIn(m); err != nil {
		return fmt.Errorf("connect to the network: %w", err)
	}
	if _, err := unshareCgroups(); err != nil {
		return err
	}
	// The node uses its default paths, so these mounts also hide a Skep or Docker that the host runs.
	err := errors.Join(
		mount("tmpfs", "/run", "mode=755"),
		os.MkdirAll(m.name(), 0o755), unix.Mount(m.name(), "/var/lib", "", unix.MS_BIND, ""),
		unix.Sethostname([]byte(m.name())),
	)
	if err != nil {
		return err
	}
	node := exec.CommandContext(ctx, "./skep", "boot", "--config", m.name()+".yaml")
	node.Stdout, node.Stderr = os.Stdout, os.Stderr
	if err = node.Start(); err != nil {
		return err
	}
	for {
		if pid, _ := unix.Wait4(-1, nil, 0, nil); pid == node.Process.Pid {
			return errors.New("the node has exited")
		}
	}
}
