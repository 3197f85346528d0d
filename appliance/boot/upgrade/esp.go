package upgrade

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// ESP is the EFI system partition, mounted at this path.
type ESP string

var _ Volume = ESP("")

func (e ESP) path(elem ...string) string {
	return filepath.Join(append([]string{string(e)}, elem...)...)
}

func (e ESP) env() string { return e.path("grub", "grubenv") }

// State implements [Volume].
func (e ESP) State() (Slots, error) { return ReadSlots(e.env()) }

// SetState implements [Volume].
func (e ESP) SetState(s Slots) error {
	if err := e.sync(); err != nil { // the slots must be on the disk before the state
		return err
	}
	err := WriteSlots(e.env(), s)
	if errors.Is(err, ErrSlotsDamaged) || errors.Is(err, os.ErrNotExist) { // there is no block to write into
		return e.Replace("grub/grubenv", s.Block())
	}
	return err
}

// Room implements [Volume].
func (e ESP) Room(s Slot) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(string(e), &fs); err != nil {
		return 0, err
	}
	room := int64(fs.Bavail) * fs.Bsize
	entries, err := os.ReadDir(e.path(s.Dir()))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	for _, f := range entries {
		if info, err := f.Info(); err == nil {
			room += info.Size()
		}
	}
	return room, nil
}

// Clear implements [Volume].
func (e ESP) Clear(s Slot) error {
	if err := os.RemoveAll(e.path(s.Dir())); err != nil {
		return err
	}
	if err := os.Mkdir(e.path(s.Dir()), 0o755); err != nil {
		return err
	}
	return e.sync()
}

// Put implements [Volume].
func (e ESP) Put(s Slot, name string, from io.Reader) error {
	f, err := os.Create(e.path(s.Dir(), name))
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		// Drop the file from the page cache, so that the next read is from the disk.
		err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}
	return errors.Join(err, f.Close())
}

// Open implements [Volume].
func (e ESP) Open(s Slot, name string) (io.ReadCloser, error) {
	return os.Open(e.path(s.Dir(), name))
}

// ReadFile implements [Volume].
func (e ESP) ReadFile(name string) ([]byte, error) { return os.ReadFile(e.path(name)) }

// Replace implements [Volume]. FAT has no journal, which takes two precautions. The old file
// stays open until the new name is on the disk, so that its clusters are not freed before.
// And a power cut in the rename may leave both names on the same clusters, so the temporary
// name depends on the content: no later replacement truncates it.
func (e ESP) Replace(name string, data []byte) error {
	path := e.path(name)
	sum := sha256.Sum256(data)
	next := fmt.Sprintf("%s.%x", path, sum[:4])
	if err := errors.Join(os.WriteFile(next, data, 0o644), e.sync()); err != nil {
		_ = os.Remove(next)
		return err
	}
	old, _ := os.Open(path) // nil if there is none
	err := errors.Join(os.Rename(next, path), e.sync())
	_ = old.Close()
	return errors.Join(err, e.sync())
}

// sync syncs the whole file system.
func (e ESP) sync() error { return durable.SyncDisk(string(e)) }

// MountESP returns a function for [Config.With]. It mounts the ESP of a disk, which is named
// as in /sys/block, at the directory at, calls do, and unmounts it.
func MountESP(disk, at string) func(context.Context, func(Volume) error) error {
	return func(_ context.Context, do func(Volume) error) error {
		if disk == "" {
			return refuse("cannot find the disk that this machine booted from: see 'skep os logs kernel'")
		}
		device, err := partition(filepath.Join("/sys/block", disk), espName)
		if err != nil {
			return err
		}
		return mounted(device, at, func() error { return do(ESP(at)) })
	}
}

// mounted calls do while a FAT partition is mounted. It does not use the mount option sync,
// which takes ten times as long: the callers sync what they write.
func mounted(device, at string, do func() error) error {
	return mountedAs("vfat", unix.MS_NOATIME, "umask=0077", device, at, do)
}

func mountedAs(kind string, flags uintptr, options, device, at string, do func() error) (err error) {
	if err = os.MkdirAll(at, 0o700); err != nil {
		return err
	}
	if err = unix.Mount(device, at, kind, unix.MS_NOEXEC|unix.MS_NODEV|unix.MS_NOSUID|flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", device, err)
	}
	defer func() {
		if unmountErr := unix.Unmount(at, 0); unmountErr != nil {
			err = errors.Join(err, fmt.Errorf("unmount %s: %w", device, unmountErr))
		}
	}()
	return do()
}
