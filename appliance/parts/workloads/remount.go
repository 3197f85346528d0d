package workloads

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/net/link"
)

// RemountSockets gives running containers the sockets of this process. A bind mount holds a
// file and not its path, and each start of the node makes new sockets. Without this a
// container such as Traefik would keep one on which nothing listens.
func (w *Workloads) RemountSockets(ctx context.Context) error {
	all := w.Containers
	running, err := all.List(ctx, false, false)
	if err != nil {
		return err
	}
	for _, c := range running {
		for _, m := range c.Mounts {
			if m.Type != mount.TypeBind || !listensOn(w.machine.Config.Admin, m.Source) {
				continue
			}
			in, err := all.Inspect(ctx, c.ID, false)
			if err == nil && in.State.Pid != 0 {
				err = remountSocket(in.State.Pid, m)
			}
			if err != nil {
				w.logger.WarnContext(ctx, "could not remount the API socket in a container; restart the container", "container", c.ID, "err", err)
			}
		}
	}
	return nil
}

// listensOn reports whether a file is a socket of the admin API, by whatever path.
func listensOn(api config.Admin, file string) bool {
	info, err := os.Stat(file)
	if err != nil {
		return false
	}
	pooled, _ := api.PoolSocket()
	for _, l := range append(slices.Clip(api.Listen), pooled) {
		if own, err := os.Stat(l.Address); err == nil && l.Network == "unix" && os.SameFile(info, own) {
			return true
		}
	}
	return false
}

// remountSocket repeats a bind mount in the mount namespace of a process.
func remountSocket(pid int, m container.MountPoint) error {
	fresh, err := unix.OpenTree(unix.AT_FDCWD, m.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("bind %s: %w", m.Source, err)
	}
	defer unix.Close(fresh)
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE}
	if !m.RW {
		attr.Attr_set = unix.MOUNT_ATTR_RDONLY
	}
	if err = unix.MountSetattr(fresh, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return fmt.Errorf("set mount options: %w", err)
	}
	return link.WithinMounts(pid, func() error { return replaceDeadSocket(m.Destination, fresh) })
}

// replaceDeadSocket moves a mount to target, if a deleted socket is mounted there. The
// container owns the path, so it is resolved once, and through no link of /proc.
func replaceDeadSocket(target string, fresh int) error {
	dir, err := unix.Openat2(unix.AT_FDCWD, path.Dir(target), &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return fmt.Errorf("open directory of %s: %w", target, err)
	}
	defer unix.Close(dir)
	name := path.Base(target)
	var old unix.Stat_t
	if err = unix.Fstatat(dir, name, &old, unix.AT_SYMLINK_NOFOLLOW); err != nil || old.Mode&unix.S_IFMT != unix.S_IFSOCK || old.Nlink > 0 {
		return err
	}
	if err = unix.Fchdir(dir); err != nil {
		return err
	}
	// The kernel mounts nothing on a deleted file.
	if err = unix.Unmount(name, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		return fmt.Errorf("unmount %s: %w", target, err)
	}
	if err = unix.MoveMount(fresh, "", dir, name, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("mount %s: %w", target, err)
	}
	return nil
}
