package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// sandbox holds the demo's machines, in a mount and a network namespace of the calling thread.
// That thread's working directory is a tmpfs with the node files, credentials, logs and disks.
type sandbox struct {
	dir      string         // on the host: the API socket, and the mount point of the tmpfs
	lan      netns.NsHandle // has the bridge between the machines
	machines []*machine
}

func (s *sandbox) workDir() string { return s.dir + "/work" }

// create sets up the sandbox with three machines that are switched off. Call remove even if it fails.
func (s *sandbox) create(binary string) error {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return err
	}
	if err = unshareMounts(); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	// TMPDIR may be too long for the path of a socket.
	if s.dir, err = os.MkdirTemp("/tmp", "skep-demo."); err != nil {
		return err
	}
	if err = s.enterWorkDir(binary); err != nil {
		return fmt.Errorf("set up %s: %w", s.dir, err)
	}
	if s.lan, err = createLAN(); err != nil {
		return fmt.Errorf("create the network: %w", err)
	}
	parents, err := cgroupParents()
	if err != nil {
		return err
	}
	for number := 1; number <= 3; number++ {
		m := &machine{number: number}
		for _, parent := range parents {
			m.cgroups = append(m.cgroups, filepath.Join(parent, filepath.Base(s.dir)+"-"+m.name()))
		}
		s.machines = append(s.machines, m)
	}
	return nil
}

// enterWorkDir mounts the tmpfs, which works for image layers whatever file system /tmp has.
func (s *sandbox) enterWorkDir(binary string) error {
	if err := errors.Join(os.Chmod(s.dir, 0o711), mount("tmpfs", s.workDir(), "mode=700"), os.Chdir(s.workDir())); err != nil {
		return err
	}
	return errors.Join(os.WriteFile("skep", nil, 0o700), unix.Mount(binary, "skep", "", unix.MS_BIND, ""))
}

// remove kills the machines, and removes what would outlive this process.
func (s *sandbox) remove() (err error) {
	for _, m := range s.machines {
		err = errors.Join(err, m.kill())
	}
	if s.dir == "" {
		return err
	}
	_ = unix.Unmount(s.workDir(), unix.MNT_DETACH) // create may have failed before the mount
	return errors.Join(err, os.RemoveAll(s.dir))
}

// logTails returns the last lines of each node's log, which is deleted with the sandbox.
func (s *sandbox) logTails() string {
	var b strings.Builder
	for _, m := range s.machines {
		if log, err := os.ReadFile(m.name() + ".log"); err == nil {
			lines := strings.SplitAfter(string(log), "\n")
			fmt.Fprintf(&b, "\nThe log of %s ends with:\n%s", m.name(), strings.Join(lines[max(0, len(lines)-12):], ""))
		}
	}
	return b.String()
}

// unshareMounts gives this thread private mounts, with its root directory as the namespace's root.
// The two differ in a chroot, where mounts cannot be made private and containers cannot pivot_root.
func unshareMounts() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	root, err := os.Open("/")
	if err != nil {
		return err
	}
	defer root.Close()
	own, err := os.Open("/proc/thread-self/ns/mnt")
	if err != nil {
		return err
	}
	defer own.Close()
	// Entering the namespace again makes "/" refer to the namespace's root.
	if err = unix.Setns(int(own.Fd()), unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	tree, err := unix.OpenTree(int(root.Fd()), ".", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return errors.Join(unix.MoveMount(tree, "", unix.AT_FDCWD, "/", unix.MOVE_MOUNT_F_EMPTY_PATH), unix.Fchdir(tree), unix.Chroot("."))
}

// mount mounts a virtual file system, and creates the mount point if it is missing.
func mount(fsType, dir, options string) error {
	if err := errors.Join(os.MkdirAll(dir, 0o755), unix.Mount(fsType, dir, fsType, 0, options)); err != nil {
		return fmt.Errorf("mount %s on %s: %w", fsType, dir, err)
	}
	return nil
}
