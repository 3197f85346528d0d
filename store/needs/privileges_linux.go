package needs

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// Root skips a test unless the process has the privileges of the machine's root. User ID 0 is not
// enough: in a container or a user namespace, it has only some of them.
func Root(tb testing.TB) {
	tb.Helper()
	if !privileged() {
		Missing(tb, "needs root with full privileges")
	}
	// Many tests for root unpack or mount layers, which fails in some privileged containers.
	if Quick() && probeOverlay() != nil {
		tb.Skip(probeOverlay())
	}
}

var privileged = sync.OnceValue(func() bool {
	return os.Geteuid() == 0 && !inUserNamespace() && hasCapabilities() && inNewNamespaces(func() error { return nil }) == nil
})

func inUserNamespace() bool {
	ids, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return false // a kernel without user namespaces has no such file
	}
	const everyUser = "0 0 4294967295"
	return strings.Join(strings.Fields(string(ids)), " ") != everyUser
}

// hasCapabilities checks for those that the tests use, and that Docker withholds by default.
func hasCapabilities() bool {
	const wanted = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_SYS_PTRACE
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&wanted == wanted
}

// Containers is [Root] for a test that runs containers. A quick run also skips it without cgroups.
func Containers(tb testing.TB) {
	tb.Helper()
	Root(tb)
	if !Quick() {
		return // a node may load the modules and mount the cgroups itself, and some tests check that
	}
	const version1, version2 = "/sys/fs/cgroup/pids/cgroup.procs", "/sys/fs/cgroup/cgroup.procs"
	if unix.Access(version1, unix.W_OK) != nil && unix.Access(version2, unix.W_OK) != nil {
		Missing(tb, "needs writable cgroups at /sys/fs/cgroup")
	}
}

var probeOverlay = sync.OnceValue(func() error {
	dir, err := os.MkdirTemp("", "overlay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, name := range []string{"/lower", "/upper", "/work"} {
		if err := os.Mkdir(dir+name, 0o700); err != nil {
			return err
		}
	}
	return inNewNamespaces(func() error {
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("needs / to be a mount point, unlike in a plain chroot (%w)", err)
		}
		options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)
		if err := unix.Mount("overlay", dir, "overlay", 0, options); err != nil {
			return fmt.Errorf("needs a TMPDIR that overlayfs can write to, such as a volume (%w)", err)
		}
		return unix.Unmount(dir, 0)
	})
})

// inNewNamespaces calls f on a thread with its own mount and network namespaces.
func inNewNamespaces(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread exits with the goroutine
		if unix.Gettid() == os.Getpid() {
			// The main thread cannot exit, and /proc/self shows its namespaces. While this
			// goroutine holds it, the next one gets another.
			defer runtime.UnlockOSThread()
			done <- inNewNamespaces(f)
			return
		}
		if err := unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_NEWNET); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}
