package reexec

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// Bind is a mount whose source the runtime cannot be given as a path. The creator mounts it at
// At, which the specification names instead.
type Bind struct {
	Source string
	// PID, if not 0, is the process in whose mount namespace Source is.
	PID int
	// Subpath, if not empty, is the part of Source to mount. Links on the way are untrusted.
	Subpath string
	At      string
	// Image, if not empty, names an image. Source is then a new directory, at which its Layers are mounted.
	Image  string   `json:",omitempty"`
	Layers []string `json:",omitempty"`
}

func (b *Bind) mount() error {
	tree, err := b.open()
	if err != nil {
		return err
	}
	defer tree.Close()
	st, err := tree.Stat()
	if err != nil {
		return err
	}
	if st.IsDir() {
		err = os.Mkdir(b.At, 0o700)
	} else {
		err = os.WriteFile(b.At, nil, 0o600)
	}
	if err != nil {
		return err
	}
	if err := unix.MoveMount(int(tree.Fd()), "", unix.AT_FDCWD, b.At, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("mount %s: %w", b.Source, err)
	}
	return nil
}

// open returns a detached copy of the source's mounts.
func (b *Bind) open() (*os.File, error) {
	if b.PID != 0 {
		return inMountsOf(b.PID, func() (*os.File, error) { return cloneTree(unix.AT_FDCWD, b.Source, 0) })
	}
	name := b.Source
	if b.Image != "" {
		name = "image " + b.Image
		if err := b.mountLayers(); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	dir, err := os.Open(b.Source)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	tree, err := cloneTree(int(dir.Fd()), cmp.Or(b.Subpath, "."), unix.RESOLVE_BENEATH)
	if errors.Is(err, unix.EXDEV) {
		return nil, fmt.Errorf("subpath %s: path concatenation escapes the base directory %s", b.Subpath, name)
	}
	if err != nil {
		return nil, fmt.Errorf("subpath of %s: %w", name, err)
	}
	return tree, nil
}

// mountLayers mounts an image at Source, which also serves as its bottom layer: an overlay takes no fewer than two.
func (b *Bind) mountLayers() error {
	if err := os.Mkdir(b.Source, 0o755); err != nil || len(b.Layers) == 0 {
		return err
	}
	return mountRoot(b.Source, &Root{Lower: append(slices.Clone(b.Layers), b.Source)})
}

// cloneTree resolves a path once, and copies the mounts at and below what it has found.
func cloneTree(dir int, path string, resolve uint64) (*os.File, error) {
	at, err := unix.Openat2(dir, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: resolve | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return nil, fmt.Errorf("cannot access path %s: %w", path, err)
	}
	defer unix.Close(at)
	tree, err := unix.OpenTree(at, "", unix.OPEN_TREE_CLOEXEC|unix.OPEN_TREE_CLONE|unix.AT_EMPTY_PATH|unix.AT_RECURSIVE)
	if err != nil {
		return nil, fmt.Errorf("copy mount %s: %w", path, err)
	}
	return os.NewFile(uintptr(tree), path), nil
}

// errEnded says that a process has no mount namespace any more.
var errEnded = errors.New("the other container has exited")

// inMountsOf calls open in the mount namespace of a process.
func inMountsOf(pid int, open func() (*os.File, error)) (f *os.File, err error) {
	ns, err := os.Open("/proc/" + strconv.Itoa(pid) + "/ns/mnt")
	if errors.Is(err, os.ErrNotExist) {
		return nil, errEnded
	}
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	done := make(chan struct{})
	go InOwnThread(func() {
		defer close(done)
		if err = EnterMounts(ns); err == nil {
			f, err = open()
		}
	})
	<-done
	return f, err
}

// EnterMounts moves a thread of [InOwnThread] to a mount namespace.
func EnterMounts(ns *os.File) error {
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return fmt.Errorf("leave own mount namespace: %w", err)
	}
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("enter mount namespace: %w", err)
	}
	return nil
}
