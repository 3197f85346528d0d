package reexec

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// Mount mounts the layers at dir and the volumes at their directories, and fills the volumes, as
// for a start. Without Upper the layers are read-only. It is for the node, which reads and writes
// the files of containers that do not run: all happens in the calling thread, which must have a
// mount namespace of its own.
func (r *Root) Mount(dir string) error {
	return r.mountWith(dir, (*Volume).mountNew)
}

// mountWith is Mount with the function that mounts a volume which no other container shares.
func (r *Root) mountWith(dir string, mountNew func(*Volume) error) error {
	if err := mountRoot(dir, r); err != nil {
		return err
	}
	for _, v := range r.Volumes {
		if err := v.mount(mountNew); err != nil {
			return fmt.Errorf(NoVolume+"%s: %s: %w", v.Name, v.Text, err)
		}
	}
	for _, b := range r.Binds {
		if err := b.mount(); err != nil {
			return err
		}
	}
	for _, c := range r.CopyUp {
		if err := c.do(dir); err != nil {
			return err
		}
	}
	return nil
}

// InOwnThread calls f in a thread that ends afterwards, and must be called in a new goroutine.
// It avoids the main thread: that never ends, and /proc/self shows its namespaces.
func InOwnThread(f func()) {
	runtime.LockOSThread()
	if unix.Gettid() != unix.Getpid() {
		f()
		return
	}
	defer runtime.UnlockOSThread()
	locked := make(chan struct{})
	go InOwnThread(func() {
		close(locked)
		f()
	})
	<-locked
}
