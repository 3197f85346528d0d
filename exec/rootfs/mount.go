package rootfs

import (
	"context"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"skep/exec/reexec"
)

// Mount calls mount in a thread with a mount namespace of its own, and returns what is then at
// dir. mount must not leave its work to other goroutines.
func Mount(ctx context.Context, dir string, mount func() error) (*Root, error) {
	return detach(ctx, dir, unix.AT_RECURSIVE, func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("make mount namespace: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("make mounts private: %w", err)
		}
		return mount()
	})
}

// MountLayers returns layers, the topmost first, as one root for reading. empty is an empty
// directory.
func MountLayers(ctx context.Context, layers []string, empty string) (*Root, error) {
	if len(layers) == 0 {
		return Open(empty)
	}
	// An overlay takes no fewer than two directories.
	overlay := reexec.Root{Lower: append(slices.Clone(layers), empty)}
	return Mount(ctx, empty, func() error { return overlay.Mount(empty) })
}

// OfNamespace returns the root of a mount namespace, with or without the mounts in it. It stays
// whole when the namespace ends.
func OfNamespace(ctx context.Context, ns *os.File, mounts bool) (*Root, error) {
	var flags uint
	if mounts {
		flags = unix.AT_RECURSIVE
	}
	// The caller closes ns, so the thread must not be left behind.
	return detach(context.WithoutCancel(ctx), "/", flags, func() error { return reexec.EnterMounts(ns) })
}

// detach calls enter in a thread of its own, and returns a copy of that thread's mount at dir.
// The copy belongs to no namespace.
func detach(ctx context.Context, dir string, flags uint, enter func() error) (*Root, error) {
	done, failed := make(chan *Root), make(chan error, 1)
	go reexec.InOwnThread(func() {
		if err := enter(); err != nil {
			failed <- err
			return
		}
		fd, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|flags)
		if err != nil {
			failed <- fmt.Errorf("copy mounts: %w", err)
			return
		}
		r := &Root{os.NewFile(uintptr(fd), "/")}
		select {
		case done <- r:
		case <-ctx.Done():
			_ = r.Close()
		}
	})
	select {
	case r := <-done:
		return r, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done(): // the mount of a server that does not answer cannot be cancelled
		return nil, context.Cause(ctx)
	}
}
