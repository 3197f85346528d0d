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
	"golang.org/x/sys/unix"

	"skep/appliance/boot/initctl"
)

const (
	// nodeTimeout is how long the node may take to end while no container runs.
	nodeTimeout = 45 * time.Second
	// processTimeout is how long all other processes may take after SIGTERM.
	processTimeout = 10 * time.Second
)

// shutDown ends the node, then all other processes, and unmounts the disk.
func (m *machine) shutDown(a action) {
	m.journal.log("%s: the node ends", a)
	if m.child != nil {
		m.ending.Store(true)
		m.child.stop(func() bool { return containersRun(os.DirFS("/proc")) })
	}
	for _, end := range []struct {
		signal  unix.Signal
		timeout time.Duration
	}{{signal: unix.SIGTERM, timeout: processTimeout}, {signal: unix.SIGKILL, timeout: 2 * time.Second}} {
		_ = unix.Kill(-1, end.signal)
		if reapAll(end.timeout) {
			break
		}
	}
	unix.Sync()
	if err := unmountData(); err != nil {
		m.journal.log("unmount /var: %v", err)
	}
	unix.Sync()
	m.journal.log("%s", a)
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

// unmountData unmounts /var with all mounts in it. If that fails, it makes /var read-only.
func unmountData() (err error) {
	for range 20 {
		if err = unmountBelow("/var"); err == nil {
			return nil
		}
		<-time.After(50 * time.Millisecond)
	}
	return errors.Join(err, unix.Mount("", "/var", "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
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
