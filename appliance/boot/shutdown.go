package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/appliance/boot/initctl"
)

const (
	// nodeTimeout is how long the node may take to exit once no container is running.
	nodeTimeout = 45 * time.Second
	// processTimeout is how long all other processes may take after SIGTERM.
	processTimeout = 10 * time.Second
	// flushTimeout is how long the machine's own disks may take to write their cached data. It is long, because
	// unwritten data is lost, and a healthy disk may have gigabytes to write.
	flushTimeout = 5 * time.Minute
	// stepTimeout is how long each of the other steps of a shutdown may take.
	stepTimeout = 20 * time.Second
)

// shutdownStep is one step of a shutdown. A dead file server or disk can block a system call forever, and nothing can
// interrupt it. A step that does not finish in time is therefore left running, and the shutdown continues.
type shutdownStep struct {
	name    string
	timeout time.Duration
	run     func() error
}

// rebootOrPowerOff stops the node and all other processes, unmounts the disks, and reboots or powers off.
func (m *machine) rebootOrPowerOff(a action) {
	m.shutdown.runSteps(a, []shutdownStep{
		{name: "stop the node", timeout: initctl.LongestGrace + nodeTimeout + stepTimeout, run: m.stopNode},
		{name: "stop all processes", timeout: stepTimeout, run: stopProcesses},
		{name: "save the time", timeout: time.Second, run: saveClock},
		// Flush the local disks first, because sync(2) blocks at the first dead file server.
		{name: "flush the disks", timeout: flushTimeout, run: func() error { return flush(dataMounts()) }},
		{name: "flush other file systems", timeout: stepTimeout, run: flushAll},
		{name: "unmount /var", timeout: stepTimeout, run: unmountData},
		{name: "remount remaining file systems read-only", timeout: stepTimeout, run: func() error { return remountReadOnly(dataMounts()) }},
	})
	m.shutdown.finish(a)
}

// shutdown reboots or powers off the machine. It publishes a deadline for each step, so that the watchdog can reset
// the machine if the shutdown itself hangs.
type shutdown struct {
	journal  *journal
	deadline atomicTime // when the current step must be over; zero if no shutdown is in progress
}

// restart reboots after a fatal error, without the usual shutdown steps. The next boot may succeed, or the boot
// loader may fall back to the previous OS version.
func (sd *shutdown) restart(delay time.Duration) {
	sd.journal.log("rebooting in %v", delay)
	<-time.After(delay)
	_ = withTimeout(stepTimeout, flushAll)
	sd.finish(reboot)
}

func (sd *shutdown) runSteps(a action, steps []shutdownStep) {
	for _, s := range steps {
		sd.deadline.set(time.Now().Add(s.timeout + stepTimeout))
		sd.log("%s: %s", a, s.name)
		if err := withTimeout(s.timeout, s.run); err != nil {
			sd.log("%s: %s: %v", a, s.name, err)
		}
	}
}

// log writes to the journal with a timeout, because the journal also writes to serial consoles, which may hang.
func (sd *shutdown) log(format string, args ...any) {
	_ = withTimeout(time.Second, func() error {
		sd.journal.log(format, args...)
		return nil
	})
}

// withTimeout runs f, and stops waiting for it after timeout. f keeps running in that case.
func withTimeout(timeout time.Duration, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }() // until the machine ends at the latest
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		return fmt.Errorf("not done after %v", timeout)
	}
}

// finish reboots or powers off. If a driver hangs during that, only the watchdog can help.
func (sd *shutdown) finish(a action) {
	sd.deadline.set(time.Now().Add(time.Minute))
	sd.log("%s", a)
	command := unix.LINUX_REBOOT_CMD_RESTART
	if a == powerOff {
		command = unix.LINUX_REBOOT_CMD_POWER_OFF
	}
	if err := unix.Reboot(command); err != nil {
		fmt.Fprintln(os.Stderr, "reboot:", err)
	}
}

func (m *machine) stopNode() error {
	if m.child == nil {
		return nil
	}
	return m.child.stop(func() bool { return initctl.HandsOver() || containersRun(os.DirFS("/proc")) })
}

func stopProcesses() error {
	_ = unix.Kill(-1, unix.SIGTERM)
	if reapAll(processTimeout) {
		return nil
	}
	_ = unix.Kill(-1, unix.SIGKILL)
	if reapAll(2 * time.Second) {
		return nil
	}
	return errors.New("some processes are stuck in the kernel")
}

// flush syncs file systems concurrently, so that one that hangs does not hold up the others.
func flush(dirs []string) error {
	var all errgroup.Group
	for _, dir := range dirs {
		all.Go(func() error {
			f, err := os.Open(dir)
			if err != nil {
				return err
			}
			return errors.Join(os.NewSyscallError("sync "+dir, unix.Syncfs(int(f.Fd()))), f.Close())
		})
	}
	return all.Wait()
}

func flushAll() error {
	unix.Sync()
	return nil
}

// remountReadOnly is for file systems that could not be unmounted. It leaves them as clean as an unmount would.
func remountReadOnly(dirs []string) (err error) {
	for _, dir := range dirs {
		err = errors.Join(err, os.NewSyscallError("remount "+dir, unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "")))
	}
	return err
}

// awaitNodeExit waits for the node to exit, and reports whether it did so in time. The node first stops its
// containers, which have their own grace periods. So nodeTimeout counts from the last time that busy returned true,
// though busy is consulted for at most [initctl.LongestGrace].
func awaitNodeExit(ended <-chan struct{}, busy func() bool) bool {
	began := time.Now()
	for lastBusy := began; time.Since(lastBusy) < nodeTimeout; {
		select {
		case <-ended:
			return true
		case <-time.After(time.Second):
		}
		if time.Since(began) < initctl.LongestGrace && busy() {
			lastBusy = time.Now()
		}
	}
	return false
}

// containersRun reports whether a process is in the cgroup of a container, which is named by its ID.
func containersRun(proc fs.FS) bool {
	ofContainer := regexp.MustCompile(`/[0-9a-f]{64}\b`)
	all, _ := fs.Glob(proc, "[0-9]*/cgroup") // the pattern is valid
	return slices.ContainsFunc(all, func(name string) bool {
		cgroup, _ := fs.ReadFile(proc, name) // fails if the process has just exited
		return ofContainer.Match(cgroup)
	})
}

// reapAll reaps children until none are left, and reports whether that happened within timeout.
func reapAll(timeout time.Duration) bool {
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.ECHILD):
			return true
		case pid == 0:
			<-time.After(20 * time.Millisecond)
		}
	}
	return false
}

// unmountData unmounts /var with all mounts in it.
func unmountData() (err error) {
	for range 20 {
		if err = unmountBelow("/var"); err == nil {
			return nil
		}
		<-time.After(50 * time.Millisecond)
	}
	return err
}

// unmountBelow unmounts a directory and everything that is mounted in it.
func unmountBelow(dir string) error {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		return err
	}
	for _, m := range slices.Backward(mounts) {
		if err := unix.Unmount(m.Mountpoint, 0); err != nil {
			return fmt.Errorf("%s: %w", m.Mountpoint, err)
		}
	}
	return nil
}
