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
	// nodeTimeout is how long the node may take to end while no container runs.
	nodeTimeout = 45 * time.Second
	// processTimeout is how long all other processes may take after SIGTERM.
	processTimeout = 10 * time.Second
	// flushTimeout is how long the machine's own disks may take to write what is in memory. It is long,
	// because the rest is lost, and a disk that works may have gigabytes to write.
	flushTimeout = 5 * time.Minute
	// stepTimeout is how long each of the other steps of a shutdown may take.
	stepTimeout = 20 * time.Second
)

// endStep is a step of a shutdown. A dead file server or disk blocks system calls for ever, and nothing
// interrupts them. A step that is not done in time is therefore left behind, and ends with the machine.
type endStep struct {
	name    string
	timeout time.Duration
	run     func() error
}

// shutDown ends the node and all other processes, unmounts the disks, and ends the machine.
func (m *machine) shutDown(a action) {
	if err := initctl.NoteEnding(a == powerOff); err != nil {
		m.ending.logEnd("%s: %v", a, err)
	}
	m.ending.runEndSteps(a, []endStep{
		{name: "stop the node", timeout: initctl.LongestGrace + nodeTimeout + stepTimeout, run: m.stopNode},
		{name: "stop all processes", timeout: stepTimeout, run: endProcesses},
		{name: "save the time", timeout: time.Second, run: saveClock},
		// The disks come first, because sync(2) gets no further than the first dead server.
		{name: "flush the disks", timeout: flushTimeout, run: func() error { return flush(dataMounts()) }},
		{name: "flush other file systems", timeout: stepTimeout, run: flushAll},
		{name: "unmount /var", timeout: stepTimeout, run: unmountData},
		{name: "remount remaining file systems read-only", timeout: stepTimeout, run: func() error { return remountReadOnly(dataMounts()) }},
	})
	m.ending.end(a)
}

// ending ends the machine within deadlines that the watchdog enforces.
type ending struct {
	journal *journal
	endBy   atomicTime // when a shutdown must have reached its next step; zero before one
}

// restart restarts the machine after an error that leaves no other choice. The next
// start may work, or the boot loader may choose the other slot.
func (e *ending) restart(delay time.Duration) {
	e.journal.log("rebooting in %v", delay)
	<-time.After(delay)
	_ = within(stepTimeout, flushAll)
	e.end(reboot)
}

func (e *ending) runEndSteps(a action, steps []endStep) {
	for _, s := range steps {
		e.endBy.set(time.Now().Add(s.timeout + stepTimeout))
		e.logEnd("%s: %s", a, s.name)
		if err := within(s.timeout, s.run); err != nil {
			e.logEnd("%s: %s: %v", a, s.name, err)
		}
	}
}

// logEnd logs during a shutdown. The journal also writes to serial consoles, which may hang.
func (e *ending) logEnd(format string, args ...any) {
	_ = within(time.Second, func() error {
		e.journal.log(format, args...)
		return nil
	})
}

// within waits for f no longer than a timeout.
func within(timeout time.Duration, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }() // until the machine ends at the latest
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		return fmt.Errorf("not done after %v", timeout)
	}
}

// end restarts the machine or switches it off. If a driver hangs in that, only the watchdog can help.
func (e *ending) end(a action) {
	e.endBy.set(time.Now().Add(time.Minute))
	e.logEnd("%s", a)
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

func endProcesses() error {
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

// flush writes file systems to their disks, side by side, so that one that hangs keeps no other from it.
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

// remountReadOnly leaves file systems as clean as an unmount does.
func remountReadOnly(dirs []string) (err error) {
	for _, dir := range dirs {
		err = errors.Join(err, os.NewSyscallError("remount "+dir, unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "")))
	}
	return err
}

// awaitEnd waits for the node to end, and reports whether it did in time. The node first stops its
// containers, which have their own grace periods. So nodeTimeout counts only from when busy last reported
// that some still run.
func awaitEnd(ended <-chan struct{}, busy func() bool) bool {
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
		cgroup, _ := fs.ReadFile(proc, name) // then it has just ended
		return ofContainer.Match(cgroup)
	})
}

// reapAll waits until there are no other processes, and reports whether that came true in
// time.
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
