package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/store/pace"
)

const (
	firstPause = time.Second
	lastPause  = 30 * time.Second
	// stableAfter is how long the node must run before its last crash is forgotten and the backoff is reset.
	stableAfter = time.Minute
)

// supervisor runs the node as a child process, and restarts it when it exits. As PID 1 it also reaps orphaned
// processes, such as containers that outlive the node.
//
// Invariant: nothing else in this process waits for children while the supervisor does, so os/exec must not be used.
// The two would steal each other's exit statuses.
type supervisor struct {
	output *os.File // the node's stdout and stderr
	socket *os.File // the API socket, which the node inherits
	// onCrash is called when the node exits unexpectedly or cannot be started.
	onCrash func(why string, ran time.Duration)

	mu       sync.Mutex
	pid      int // 0 while the node does not run
	stopping bool
	// beforeRestart is set by interrupt. It is called once, after the node's next exit, which then does not count as
	// a crash.
	beforeRestart func()
	done          chan struct{} // closed when the node has exited and will not be restarted
}

// startNode starts the node and supervises it.
func (m *machine) startNode(ctx context.Context) error {
	m.display.serial = openSerial()
	output, err := m.display.relayOutput()
	if err != nil {
		return err
	}
	socket, err := listenDocker()
	if err != nil {
		return err
	}
	m.child = &supervisor{
		output:  output,
		socket:  socket,
		onCrash: func(why string, ran time.Duration) { m.display.nodeExited(ctx, why, ran) },
		done:    make(chan struct{}),
	}
	pid, err := m.child.start()
	if err != nil {
		return err
	}
	go m.child.run(pid) // until stop
	return nil
}

// start starts the node. It returns 0 if the machine is being shut down.
func (s *supervisor) start() (pid int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return 0, nil
	}
	out := s.output.Fd()
	pid, err = syscall.ForkExec("/proc/self/exe", []string{"skep", "boot", "--config", nodeFilePath}, &syscall.ProcAttr{
		Dir:   "/",
		Env:   []string{"PATH=/sbin:/bin", "HOME=/run", config.ImageVariable + "=1"},
		Files: []uintptr{0, out, out, s.socket.Fd()},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return 0, fmt.Errorf("start the node: %w", err)
	}
	s.pid = pid
	return pid, nil
}

// run reaps children, and restarts the node whenever it exits: at once if the exit was planned, and with a backoff
// after a crash.
func (s *supervisor) run(pid int) {
	defer close(s.done)
	backoff := pace.Backoff{First: firstPause, Max: lastPause}
	for pid != 0 {
		began := time.Now()
		why := reap(pid)
		s.mu.Lock()
		s.pid = 0
		stopping := s.stopping
		beforeRestart := s.beforeRestart
		s.beforeRestart = nil
		s.mu.Unlock()
		planned := false
		switch {
		case stopping:
			return
		case beforeRestart != nil:
			beforeRestart()
			planned = true
		case why == exited(initctl.RestartStatus):
			planned = true
		default:
			s.onCrash(why, time.Since(began))
			if time.Since(began) > stableAfter {
				backoff.Reset()
			}
		}
		for {
			if planned {
				backoff.Reset()
			} else {
				<-time.After(backoff.Next())
			}
			planned = false
			var err error
			if pid, err = s.start(); err == nil {
				break // pid is 0 if the machine is being shut down
			}
			s.onCrash(err.Error(), 0)
		}
	}
}

func exited(status int) string { return fmt.Sprintf("exit status %d", status) }

// interrupt stops the node, calls f, and starts the node again.
func (s *supervisor) interrupt(f func()) {
	s.mu.Lock()
	s.beforeRestart = f
	s.mu.Unlock()
	s.signal(unix.SIGTERM)
}

// reap reaps all children until the process with a PID has ended, and returns how it ended.
func reap(pid int) string {
	for {
		var status unix.WaitStatus
		ended, err := unix.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return err.Error()
		case ended == pid && status.Signaled():
			return "killed by " + unix.SignalName(status.Signal())
		case ended == pid:
			return exited(status.ExitStatus())
		}
	}
}

// signal sends a signal to the node, if it runs.
func (s *supervisor) signal(sig unix.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pid != 0 {
		_ = unix.Kill(s.pid, sig)
	}
}

// stop stops the node for a shutdown, and kills it if it takes too long. busy is passed to [awaitNodeExit].
func (s *supervisor) stop(busy func() bool) error {
	s.mu.Lock()
	s.stopping = true
	running := s.pid != 0
	s.mu.Unlock()
	if !running {
		return nil
	}
	s.signal(unix.SIGTERM)
	if awaitNodeExit(s.done, busy) {
		return nil
	}
	s.signal(unix.SIGKILL)
	return withTimeout(processTimeout, func() error {
		<-s.done
		return errors.New("the node did not stop in time and was killed")
	})
}
