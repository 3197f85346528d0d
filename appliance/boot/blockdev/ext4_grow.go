package blockdev

import (
	"crypto/rand"
	"fmt"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The numbers of ext4's own ioctls.
const (
	setUUID  = 0x4008662c
	resizeFS = 0x40086610
	setLabel = 0x41009432
	trim     = 0xc0185879
)

// IdentifyExt4 gives the file system that is mounted on dir a random UUID, in place of the
// template's, which is zero.
func IdentifyExt4(dir string) error {
	request := struct {
		length, flags uint32
		uuid          [16]byte
	}{length: 16}
	rand.Read(request.uuid[:]) // never fails
	if err := control(dir, setUUID, unsafe.Pointer(&request)); err != nil {
		return fmt.Errorf("set the UUID of %s: %w", dir, err)
	}
	return nil
}

// LabelExt4 gives the file system that is mounted on dir a label: up to 16 bytes of name.
func LabelExt4(dir, name string) error {
	var label [256]byte
	copy(label[:16], name)
	if err := control(dir, setLabel, unsafe.Pointer(&label)); err != nil {
		return fmt.Errorf("set the label of %s: %w", dir, err)
	}
	return nil
}

// GrowExt4 enlarges the file system that is mounted on dir to the size of its partition, in
// bytes. The file system can be used meanwhile. This takes a minute on large disks.
func GrowExt4(dir string, size int64) error {
	blocks := uint64(size) / blockSize
	if err := control(dir, resizeFS, unsafe.Pointer(&blocks)); err != nil {
		return fmt.Errorf("grow %s to %d MB: %w", dir, size/1e6, err)
	}
	return nil
}

// Trim tells the disk which blocks of the file system on dir are free, and returns how many bytes those
// are. XFS and Btrfs take the same request.
func Trim(dir string) (uint64, error) {
	request := struct{ start, length, least uint64 }{length: math.MaxUint64}
	if err := control(dir, trim, unsafe.Pointer(&request)); err != nil {
		return 0, fmt.Errorf("trim %s: %w", dir, err)
	}
	return request.length, nil
}

func control(dir string, request uintptr, arg unsafe.Pointer) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(arg)); errno != 0 {
		return errno
	}
	return nil
}
