package diskimage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// Device is a disk of this machine.
type Device struct {
	*os.File
	Size int64
	// sector is the size of its logical sectors, in bytes.
	sector int
	// Model and Partitions help the user to recognise the disk. They may be
	// empty.
	Model      string
	Partitions []string
	// locks are the open volumes of the disk on Windows.
	locks []*os.File
}

// Close closes the disk and leaves it to the system again.
func (d *Device) Close() error {
	err := d.File.Close()
	for _, f := range d.locks {
		_ = f.Close()
	}
	return err
}

// CheckFits returns an error if a machine could not start a measured image from the disk.
func (d *Device) CheckFits(image *Image) error {
	if d.Size < image.Size {
		return fmt.Errorf("%s is too small: it has %d MiB, and the image needs %d MiB", d.Name(), d.Size>>20, image.Size>>20)
	}
	// A partition table counts in sectors. The ISO also starts without its table, as from a DVD.
	if d.sector != sectorSize && !image.ISO {
		return fmt.Errorf("%s has sectors of %d bytes, but the image needs %d: use another disk, or change the sector size "+
			"with 'nvme format --lbaf' if 'nvme id-ns -H' lists a format with %[3]d bytes", d.Name(), d.sector, sectorSize)
	}
	return nil
}

// IsDevicePath reports whether a path is where Linux, macOS or Windows have their
// disks. No file is ever created there.
func IsDevicePath(path string) bool {
	return strings.HasPrefix(path, `\\.\`) || strings.HasPrefix(filepath.Clean(path), "/dev/")
}

// IsDevice reports whether a path names a disk or a partition.
func IsDevice(path string) bool {
	if runtime.GOOS == "windows" {
		return strings.HasPrefix(path, `\\.\`)
	}
	info, err := os.Stat(path)
	return err == nil && (info.Mode().Type() == os.ModeDevice || runtime.GOOS == "darwin" && strings.HasPrefix(path, "/dev/rdisk"))
}

// Sync waits until the disk has all that was written. macOS has no such request for a
// disk, and waits when it is closed.
func (d *Device) Sync() error {
	if err := d.File.Sync(); !errors.Is(err, syscall.ENOTTY) {
		return err
	}
	return nil
}

// sectorSize is the size of a sector in the images, in bytes.
const sectorSize = 512

// sectors reads and writes a disk only in whole sectors, as macOS and Windows
// require.
type sectors struct{ disk Disk }

// span returns the offset and a buffer for the sectors that n bytes at an offset
// touch.
func span(at int64, n int) (int64, []byte) {
	start := at - at%sectorSize
	return start, make([]byte, roundUp(at+int64(n), sectorSize)-start)
}

func roundUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }

// ReadAt implements [io.ReaderAt].
func (s sectors) ReadAt(p []byte, at int64) (int, error) {
	start, b := span(at, len(p))
	if n, err := s.disk.ReadAt(b, start); n < len(b) {
		return 0, err
	}
	return copy(p, b[at-start:]), nil
}

// WriteAt implements [io.WriterAt].
func (s sectors) WriteAt(p []byte, at int64) (int, error) {
	if at%sectorSize == 0 && len(p)%sectorSize == 0 {
		return s.disk.WriteAt(p, at)
	}
	start, b := span(at, len(p))
	if n, err := s.disk.ReadAt(b, start); n < len(b) {
		return 0, err
	}
	copy(b[at-start:], p)
	if _, err := s.disk.WriteAt(b, start); err != nil {
		return 0, err
	}
	return len(p), nil
}
