package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/exec/syspaths"
)

// The OS image runs from its initramfs, and has no fstab. This file sets up the file systems that the node and its
// containers expect, and makes the root read-only once the boot has finished writing to it.

// leaveRootfs mounts the initramfs on itself and moves that mount over "/". The
// root directory then has a parent mount. Without one pivot_root(2) fails with EINVAL,
// and with it every container. Nothing is copied. This comes before any mount is
// shared, because a shared mount cannot be moved.
func leaveRootfs() error {
	const dir = "/.root"
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("/", dir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind root: %w", err)
	}
	if err := errors.Join(unix.Chdir(dir), unix.Mount(".", "/", "", unix.MS_MOVE, ""), unix.Chroot("."), unix.Chdir("/")); err != nil {
		return fmt.Errorf("move root: %w", err)
	}
	return nil
}

type mount struct {
	dir, kind string
	flags     uintptr
	options   string
	optional  bool // not every kernel has it
}

// restrictedFlags are the mount flags for file systems that need no setuid programs, devices or executables.
const restrictedFlags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC

func mounts() []mount {
	return []mount{
		{dir: "/proc", kind: "proc", flags: restrictedFlags},
		{dir: "/sys", kind: "sysfs", flags: restrictedFlags},
		{dir: "/dev", kind: "devtmpfs", flags: unix.MS_NOSUID, options: "mode=0755"},
		{dir: "/dev/pts", kind: "devpts", flags: unix.MS_NOSUID | unix.MS_NOEXEC, options: "mode=0620,ptmxmode=0666,gid=5"},
		{dir: "/dev/shm", kind: "tmpfs", flags: unix.MS_NOSUID | unix.MS_NODEV, options: "mode=1777"},
		{dir: "/dev/mqueue", kind: "mqueue", flags: restrictedFlags, optional: true},
		{dir: "/run", kind: "tmpfs", flags: unix.MS_NOSUID | unix.MS_NODEV, options: "mode=0755"},
		{dir: "/tmp", kind: "tmpfs", flags: unix.MS_NOSUID | unix.MS_NODEV, options: "mode=1777"},
		{dir: syspaths.CgroupRoot, kind: "cgroup2", flags: restrictedFlags, options: "nsdelegate,memory_recursiveprot"},
		{dir: "/sys/fs/bpf", kind: "bpf", flags: restrictedFlags, options: "mode=0700", optional: true},
		{dir: "/sys/kernel/security", kind: "securityfs", flags: restrictedFlags, optional: true},
	}
}

// mount mounts the usual file systems and a writable /etc.
func (m *machine) mount(context.Context) error {
	for _, fs := range mounts() {
		// This fails in /sys if the kernel does not have the file system; then the mount fails, too.
		_ = os.MkdirAll(fs.dir, 0o755)
		if err := unix.Mount(fs.kind, fs.dir, fs.kind, fs.flags, fs.options); err != nil && !fs.optional {
			return fmt.Errorf("mount %s: %w", fs.dir, err)
		}
		if fs.dir == "/dev" {
			if err := errors.Join(m.journal.open(), makeDevLinks()); err != nil {
				return err
			}
		}
	}
	if err := writableEtc(); err != nil {
		return err
	}
	// Mounts are shared between namespaces by default, as on most machines.
	if err := unix.Mount("", "/", "", unix.MS_SHARED|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("share mounts: %w", err)
	}
	controllers := []byte("+cpu +cpuset +io +memory +pids")
	return os.WriteFile(syspaths.CgroupRoot+"/cgroup.subtree_control", controllers, 0)
}

// makeDevLinks makes the links that programs expect in /dev, and opens the console as
// stdin, stdout and stderr.
func makeDevLinks() error {
	for name, to := range map[string]string{
		"fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2", "core": "/proc/kcore",
	} {
		if err := os.Symlink(to, "/dev/"+name); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	console, err := os.OpenFile("/dev/console", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil // not every machine has a console
	}
	defer func() { _ = console.Close() }()
	var errs []error
	for fd := range 3 {
		errs = append(errs, unix.Dup3(int(console.Fd()), fd, 0))
	}
	return errors.Join(errs...)
}

// writableEtc replaces the image's /etc with a copy on a tmpfs, so that it stays writable when the root becomes
// read-only. The files that accompany the node file are copied there too, which is why it is as large as 64 MiB.
func writableEtc() error {
	const dir = "/run/etc"
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755,size=64m"); err != nil {
		return fmt.Errorf("mount /etc: %w", err)
	}
	_ = os.MkdirAll("/etc", 0o755)
	if err := os.CopyFS(dir, os.DirFS("/etc")); err != nil {
		return fmt.Errorf("copy /etc: %w", err)
	}
	if err := unix.Mount(dir, "/etc", "", unix.MS_MOVE, ""); err != nil {
		return fmt.Errorf("move /etc: %w", err)
	}
	return os.Remove(dir)
}

// makeReadOnly makes the image's files read-only. Only the mount becomes read-only: the
// kernel can still write to the initramfs below it.
func makeReadOnly() error {
	for _, dir := range []string{"/boot/config", "/boot/esp"} { // where partitions are mounted
		_ = os.MkdirAll(dir, 0o755)
	}
	if err := unix.Mount("", "/", "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""); err != nil {
		return fmt.Errorf("make / read-only: %w", err)
	}
	return nil
}

// writeFile writes a file and the directories above it.
func writeFile(path string, data []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, data, mode); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}
