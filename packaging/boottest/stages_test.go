package boottest_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/store/needs"
)

const (
	// stageVariable is the environment variable with the stage of this process. It is empty
	// outside of the machine and "init" for the machine's first process.
	stageVariable = "SKEP_BOOTTEST"
	// stagesVariable is the environment variable with the stages that the first process
	// runs, separated by commas.
	stagesVariable = "SKEP_BOOTTEST_STAGES"
)

// stages are the stages with the cgroup that the node and its tests start in.
var stages = []struct {
	name, cgroup string
	without      []string // modules that are missing
}{
	// It is the first stage: a module that was loaded once would not be missing.
	{"bare", "bare", []string{"vxlan", "ip_vs", "nft_numgen"}},
	// A service manager starts a node in a cgroup of its own, below others.
	{"service", "system.slice/skep.service", nil},
	// In a container the node's cgroup is the root that it sees. The node must leave it
	// before its children can have controllers.
	{"delegated", "delegated", nil},
	// The host has an AppArmor profile for a path that containers have too.
	{"apparmor", "apparmor", nil},
	// Several nodes, each in namespaces and cgroups of its own.
	{"swarm", "swarm", nil},
	// The same, with a tunnel between them.
	{"wireguard", "wireguard", nil},
}

const (
	cgroupRoot = "/sys/fs/cgroup"
	// report is the line that the first process prints after each stage, for the test outside.
	report = "BOOTTEST %s ended with %d"
)

func TestMain(m *testing.M) {
	switch os.Getenv(stageVariable) {
	case "init":
		firstProcess()
	case "delegated":
		// The mount that exists shows the cgroups of the parent's namespace.
		err := errors.Join(unix.Unmount(cgroupRoot, 0), unix.Mount("cgroup2", cgroupRoot, "cgroup2", 0, ""))
		if err != nil {
			panic(err)
		}
	}
	m.Run()
	_ = os.RemoveAll(builds.root)
}

// firstProcess is the first process of the machine: it runs the stages and powers off.
func firstProcess() {
	err := setUp()
	for _, s := range stages {
		if err != nil {
			break
		}
		if !slices.Contains(strings.Split(os.Getenv(stagesVariable), ","), s.name) {
			continue
		}
		var code int
		if err = renamed(s.without, ".ko", ".none"); err == nil {
			code, err = run(s.name, filepath.Join(cgroupRoot, s.cgroup))
		}
		if err = errors.Join(err, renamed(s.without, ".none", ".ko")); err == nil {
			fmt.Fprintf(os.Stdout, "\n"+report+"\n", s.name, code)
		}
	}
	if err != nil {
		fmt.Fprintf(os.Stdout, "\nBOOTTEST failed: %v\n", err)
	}
	unix.Sync()
	panic(unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF))
}

func setUp() error {
	if err := leaveInitramfs(); err != nil {
		return err
	}
	for _, m := range []struct{ dir, kind, options string }{
		{"/proc", "proc", ""},
		{"/sys", "sysfs", ""},
		{"/dev", "devtmpfs", "mode=0755"},
		{"/dev/pts", "devpts", "mode=0620,ptmxmode=0666,gid=5"},
		{"/dev/shm", "tmpfs", ""},
		{"/run", "tmpfs", "mode=0755"},
		{cgroupRoot, "cgroup2", "nsdelegate,memory_recursiveprot"},
	} {
		if err := os.MkdirAll(m.dir, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m.kind, m.dir, m.kind, 0, m.options); err != nil {
			return fmt.Errorf("mount %s: %w", m.dir, err)
		}
	}
	// Mounts are shared between namespaces by default, as on most machines.
	if err := unix.Mount("", "/", "", unix.MS_SHARED|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("share mounts: %w", err)
	}
	controllers := []byte("+cpu +cpuset +io +memory +pids")
	if err := os.WriteFile(cgroupRoot+"/cgroup.subtree_control", controllers, 0); err != nil {
		return err
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.LinkSetUp(lo)
}

// leaveInitramfs gives the root directory a parent mount. Without one pivot_root(2) fails, and
// with it every container.
func leaveInitramfs() error {
	const dir = "/root"
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("/", dir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind root: %w", err)
	}
	return errors.Join(unix.Chdir(dir), unix.Mount(".", "/", "", unix.MS_MOVE, ""), unix.Chroot("."), unix.Chdir("/"))
}

// renamed changes the suffix of modules' files.
func renamed(modules []string, from, to string) error {
	return filepath.WalkDir("/lib/modules", func(path string, _ fs.DirEntry, err error) error {
		name := strings.TrimSuffix(filepath.Base(path), from)
		if err != nil || !strings.HasSuffix(path, from) || !slices.Contains(modules, name) {
			return err
		}
		return os.Rename(path, strings.TrimSuffix(path, from)+to)
	})
}

// run runs the tests of a stage, and reaps all orphaned processes meanwhile.
func run(stage, cgroup string) (code int, err error) {
	if err := os.MkdirAll(cgroup, 0o755); err != nil {
		return 0, err
	}
	dir, err := os.Open(cgroup)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	sys := &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(dir.Fd())}
	if stage == "delegated" {
		sys.Unshareflags = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP
	}
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	pid, err := syscall.ForkExec(self, []string{self, "-test.v", "-test.run=^TestMachine_"}, &syscall.ProcAttr{
		Env:   []string{stageVariable + "=" + stage, "PATH=/bin:/usr/bin:/usr/sbin:/sbin", "HOME=/tmp", needs.Setting()},
		Files: []uintptr{0, 1, 2},
		Sys:   sys,
	})
	if err != nil {
		return 0, fmt.Errorf("run %s: %w", stage, err)
	}
	for {
		var status syscall.WaitStatus
		ended, err := syscall.Wait4(-1, &status, 0, nil)
		if err != nil && !errors.Is(err, syscall.EINTR) {
			return 0, fmt.Errorf("wait for %s: %w", stage, err)
		}
		if ended == pid && (status.Exited() || status.Signaled()) {
			return max(status.ExitStatus(), 255*min(1, int(status.Signal())+1)), nil
		}
	}
}
