package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"skep/admin/osimage/gpt"
)

// headless is a disk during an installation from the ISO. Its beginning, with the partition table, is kept
// in memory until [headless.finish]. The partitions can be filled meanwhile, and after a power cut the disk
// still counts as empty, so the installation is repeated.
type headless struct {
	*os.File
	head [headSize]byte
}

// WriteAt implements [Disk].
func (h *headless) WriteAt(p []byte, off int64) (int, error) {
	kept := 0
	if off < headSize {
		kept = copy(h.head[off:], p)
	}
	n, err := h.File.WriteAt(p[kept:], off+int64(kept))
	return kept + n, err
}

func (h *headless) table(size int64) (*gpt.Table, error) {
	return gpt.Read(bytes.NewReader(h.head[:]), size, 512)
}

// mounted calls do while a FAT partition is mounted. The kernel does not know the
// partitions yet, so a loop device stands for it.
func (h *headless) mounted(t *gpt.Table, name, at string, do func(at string) error) error {
	p := t.Find(name)
	if p == nil {
		return fmt.Errorf("the image has no partition %s", name)
	}
	start, length := t.Extent(*p)
	loop, err := attach(h.File, start, length)
	if err != nil {
		return fmt.Errorf("attach partition %s to a loop device: %w", name, err)
	}
	err = mounted(loop.Name(), at, func() error { return do(at) })
	return errors.Join(err, loop.Sync(), loop.Close())
}

// attach returns a loop device for a part of a file. Closing it detaches it.
func attach(f *os.File, start, length int64) (*os.File, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer func() { _ = control.Close() }()
	n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, err
	}
	loop, err := os.OpenFile(fmt.Sprint("/dev/loop", n), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	info := unix.LoopInfo64{Offset: uint64(start), Sizelimit: uint64(length), Flags: unix.LO_FLAGS_AUTOCLEAR}
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), &unix.LoopConfig{Fd: uint32(f.Fd()), Info: info}); err != nil {
		return nil, errors.Join(err, loop.Close())
	}
	return loop, nil
}

// finish writes the table's copy at the end of the disk, and then the beginning in one piece.
func (h *headless) finish(t *gpt.Table) error {
	if err := t.Write(h); err != nil { // it syncs
		return err
	}
	if _, err := h.File.WriteAt(h.head[:], 0); err != nil {
		return err
	}
	return h.Sync()
}
