package crypt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Map makes a device with the decrypted data of the volume on a partition of size bytes, and
// returns its path. The modules of dm-crypt and of the cipher must be there.
func Map(name, partition string, size int64, volumeKey []byte) (string, error) {
	control, err := os.OpenFile("/dev/mapper/control", os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer func() { _ = control.Close() }()
	created, err := command(control, unix.DM_DEV_CREATE, name, nil)
	if err != nil {
		return "", fmt.Errorf("create the device %s: %w", name, err)
	}
	_, err = command(control, unix.DM_TABLE_LOAD, name, table(partition, size, volumeKey))
	if err == nil {
		_, err = command(control, unix.DM_DEV_SUSPEND, name, nil) // without its flag it resumes
	}
	if err != nil {
		_, removeErr := command(control, unix.DM_DEV_REMOVE, name, nil)
		return "", errors.Join(fmt.Errorf("decrypt %s: %w", partition, err), removeErr)
	}
	return fmt.Sprintf("/dev/dm-%d", unix.Minor(created.Dev)), nil
}

// table returns the device mapper's table: one target of the type crypt, which covers all of the data.
func table(partition string, size int64, key []byte) []byte {
	target := unix.DmTargetSpec{Length: uint64(size-DataOffset) / SectorSize}
	copy(target.Target_type[:], "crypt")
	raw, _ := binary.Append(nil, binary.NativeEndian, target) // its size is fixed
	return fmt.Appendf(raw, "%s %x 0 %s %d\x00", cipherName, key, partition, DataOffset/SectorSize)
}

// command sends a request to the device mapper, with one target or none.
func command(control *os.File, request uintptr, name string, target []byte) (unix.DmIoctl, error) {
	var message struct {
		unix.DmIoctl
		data [1024]byte
	}
	defer clear(message.data[:])
	message.Version = [3]uint32{unix.DM_VERSION_MAJOR, 0, 0}
	message.Flags = unix.DM_SECURE_DATA_FLAG // the kernel wipes its buffers, because a table has the volume's key
	message.Data_size = uint32(unsafe.Sizeof(message))
	message.Data_start = unix.SizeofDmIoctl
	copy(message.Name[:len(message.Name)-1], name)
	if copy(message.data[:], target) > 0 {
		message.Target_count = 1
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), request, uintptr(unsafe.Pointer(&message))); errno != 0 {
		return unix.DmIoctl{}, errno
	}
	return message.DmIoctl, nil
}
