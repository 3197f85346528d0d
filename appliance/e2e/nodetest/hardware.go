package nodetest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// Hardware describes a machine whose data directory is on a block device of its own.
// The device is a loop device that bypasses the cache of the test's machine.
type Hardware struct {
	// FileSystem is ext4, xfs or btrfs. Without one the machine has no device.
	FileSystem string
	// DiskBytes is the size of the device. Its file is sparse unless Preallocated is set.
	DiskBytes    int64
	Preallocated bool
	// MemoryBytes limits the node, its tasks and their page cache together. Zero is no limit.
	MemoryBytes int64
}

func run(tb testing.TB, program string, args ...string) string {
	tb.Helper()
	out, err := exec.Command(needs.Program(tb, program), args...).CombinedOutput()
	if err != nil {
		tb.Fatalf("%s %q: %v: %s", program, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// attachDisk formats and mounts the node's device, which outlives the machine's power.
func (n *Node) attachDisk(tb testing.TB) {
	tb.Helper()
	h, file := n.hardware, n.Path("disk")
	// With these, mkfs does not punch holes into a preallocated file.
	options, known := map[string][]string{"ext4": {"-E", "nodiscard,lazy_journal_init", "-b", "4096", "-i", "4096"}, "xfs": {"-K"}, "btrfs": {"-K"}}[h.FileSystem]
	if !known {
		tb.Fatalf("file system %q: want ext4, xfs or btrfs", h.FileSystem)
	}
	run(tb, "truncate", "-s", fmt.Sprint(h.DiskBytes), file)
	if h.Preallocated {
		run(tb, "fallocate", "-l", fmt.Sprint(h.DiskBytes), file)
	}
	run(tb, "mkfs."+h.FileSystem, append(options, "-q", file)...)
	n.device = run(tb, "losetup", "--find", "--show", "--direct-io=on", file)
	tb.Cleanup(func() {
		_ = unix.Unmount(n.Path("data"), unix.MNT_DETACH)
		run(tb, "losetup", "--detach", n.device) // takes effect when the machine has ended
	})
	if err := errors.Join(os.Mkdir(n.Path("data"), 0o700), n.mountDisk(), os.RemoveAll(n.Path("data", "lost+found"))); err != nil {
		tb.Fatal(err)
	}
}

// mountDisk fails unless the file system takes writes.
func (n *Node) mountDisk() error {
	options := map[string]string{"ext4": "noinit_itable", "btrfs": "nodiscard"}[n.hardware.FileSystem]
	if err := unix.Mount(n.device, n.Path("data"), n.hardware.FileSystem, 0, options); err != nil {
		return err
	}
	return os.Chmod(n.Path("data"), 0o700)
}

// FailDisk makes every access to the node's disk fail, while the machine runs on. What was not synced is lost.
// It needs [Swarm.Hardware].
func (n *Node) FailDisk(tb testing.TB) {
	tb.Helper()
	const shutdown, withoutFlush = 0x8004587d, 2 // FS_IOC_SHUTDOWN
	n.controlDisk(tb, shutdown, withoutFlush)
}

// PauseDisk makes every write to the node's disk wait, as during a snapshot of a VM. It needs [Swarm.Hardware].
func (n *Node) PauseDisk(tb testing.TB) (resume func()) {
	tb.Helper()
	const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE, FITHAW
	n.controlDisk(tb, freeze, 0)
	resume = sync.OnceFunc(func() { n.controlDisk(tb, thaw, 0) })
	tb.Cleanup(resume) // a process that waits for the disk cannot be killed
	return resume
}

// controlDisk sends an ioctl to the file system on the node's device.
func (n *Node) controlDisk(tb testing.TB, request uint, value int) {
	tb.Helper()
	if n.device == "" {
		tb.Fatal("only a disk of the machine's own can fail")
	}
	dir, err := os.Open(n.Path("data"))
	if err != nil {
		tb.Fatal(err)
	}
	defer dir.Close()
	// Without the mount, the request would stop the file system of the test's machine.
	var mounted, parent unix.Stat_t
	if err = errors.Join(unix.Fstat(int(dir.Fd()), &mounted), unix.Stat(n.Dir, &parent)); err != nil || mounted.Dev == parent.Dev {
		tb.Fatalf("the disk of %s is not mounted: %v", n.Name, err)
	}
	if err = unix.IoctlSetPointerInt(int(dir.Fd()), request, value); err != nil {
		tb.Fatal(err)
	}
}

// RepairDisk switches the machine off, and ends what [Node.FailDisk] began.
func (n *Node) RepairDisk(tb testing.TB) {
	tb.Helper()
	n.PowerOff(tb)
	var err error
	// The failed file system lives on while any namespace has it. The removal of its mount point takes it out of all.
	if !Eventually(func() bool {
		_ = unix.Unmount(n.Path("data"), unix.MNT_DETACH)
		if err = os.Remove(n.Path("data")); err == nil {
			err = errors.Join(os.Mkdir(n.Path("data"), 0o700), n.mountDisk())
		}
		return err == nil
	}) {
		tb.Fatalf("mount the disk of %s: %v", n.Name, err)
	}
}

func (n *Node) deviceFile(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(n.device), name))
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// DiskTraffic returns the bytes that the node's device has read and written.
func (n *Node) DiskTraffic(tb testing.TB) (read, written uint64) {
	tb.Helper()
	const sector = 512
	var other uint64
	if _, err := fmt.Sscan(n.deviceFile(tb, "stat"), &other, &other, &read, &other, &other, &other, &written); err != nil {
		tb.Fatal(err)
	}
	return read * sector, written * sector
}

// LimitDisk limits the bytes a second that the machine reads from its device, and those that it writes.
// Version 1 of cgroups is more lenient: the node and each container that runs now get a limit of their own,
// and the kernel's background writes have none.
func (n *Node) LimitDisk(tb testing.TB, rate int) {
	tb.Helper()
	g, device := n.machine.group("blkio"), n.deviceFile(tb, "dev")
	err := filepath.WalkDir(g.dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == filepath.Join(g.dir, "io.max"):
			return os.WriteFile(path, fmt.Appendf(nil, "%s rbps=%d wbps=%[2]d", device, rate), 0)
		case strings.HasSuffix(d.Name(), "_bps_device"):
			return os.WriteFile(path, fmt.Appendf(nil, "%s %d", device, rate), 0)
		}
		return nil
	})
	if err != nil {
		tb.Fatal(err)
	}
}

// Frozen reports whether a container, given by its whole ID, is frozen or being frozen.
func (n *Node) Frozen(id string) (bool, error) {
	g, file, thawed := n.machine.group("freezer"), "freezer.state", "THAWED\n"
	if g.name == "-" {
		file, thawed = "cgroup.freeze", "0\n"
	}
	state, err := os.ReadFile(filepath.Join(g.dir, "skep-"+n.Scope(), id, file))
	return err == nil && string(state) != thawed, err
}
