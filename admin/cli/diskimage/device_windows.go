package diskimage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/windows"
)

// Control codes of <winioctl.h>.
const (
	getGeometry    = 0x00070000
	getLength      = 0x0007405c
	getDiskExtents = 0x00560000
	lockVolume     = 0x00090018
	dismountVolume = 0x00090020
)

var diskPath = regexp.MustCompile(`(?i)^\\\\\.\\PhysicalDrive([0-9]{1,4})$`)

// OpenDevice opens a whole disk that is not in use. Windows mounts every volume
// that it can read, so a disk is in use if a file is open on one. Until the device
// is closed, its volumes are locked.
func OpenDevice(path string) (*Device, error) {
	m := diskPath.FindStringSubmatch(path)
	if m == nil {
		return nil, fmt.Errorf("%s is not a whole disk; specify \\\\.\\PhysicalDriveN, with the number that Get-Disk shows", path)
	}
	number, _ := strconv.Atoi(m[1])
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("%w; run the command as administrator", err)
	}
	if err != nil {
		return nil, err
	}
	d := &Device{File: f}
	length := make([]byte, 8)
	geometry := make([]byte, 24) // ends with the size of a sector
	if err = errors.Join(control(f, getLength, length), control(f, getGeometry, geometry)); err == nil {
		err = d.lockVolumes(uint32(number))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), d.Close())
	}
	d.Size = int64(binary.LittleEndian.Uint64(length))
	d.sector = int(binary.LittleEndian.Uint32(geometry[20:]))
	return d, nil
}

// lockVolumes locks and dismounts all volumes on the disk of that number.
func (d *Device) lockVolumes(disk uint32) error {
	name := make([]uint16, windows.MAX_PATH)
	search, err := windows.FindFirstVolume(&name[0], windows.MAX_PATH)
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	defer func() { _ = windows.FindVolumeClose(search) }()
	for ; err == nil; err = windows.FindNextVolume(search, &name[0], windows.MAX_PATH) {
		volume := strings.TrimSuffix(windows.UTF16ToString(name), `\`)
		if !isOnDisk(volume, disk) {
			continue
		}
		if err = d.lock(volume); err != nil {
			return fmt.Errorf("%s is in use; close the programs that use it: %w", letter(name), err)
		}
		d.Partitions = append(d.Partitions, letter(name))
	}
	if !errors.Is(err, windows.ERROR_NO_MORE_FILES) {
		return fmt.Errorf("list volumes: %w", err)
	}
	return nil
}

func (d *Device) lock(volume string) error {
	f, err := os.OpenFile(volume, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	d.locks = append(d.locks, f)
	if err = control(f, lockVolume, nil); err != nil {
		return err
	}
	return control(f, dismountVolume, nil)
}

// isOnDisk reports whether a part of a volume is on a disk. A volume that cannot
// tell, such as that of an empty drive, is on none.
func isOnDisk(volume string, disk uint32) bool {
	h, err := windows.CreateFile(windows.StringToUTF16Ptr(volume), 0, windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE, nil, windows.OPEN_EXISTING, 0, 0)
	if err != nil {
		return false
	}
	f := os.NewFile(uintptr(h), volume)
	defer func() { _ = f.Close() }()
	// A count, and for each extent the disk's number, an offset and a length.
	const header, extent, most = 8, 24, 256
	b := make([]byte, header+most*extent)
	if control(f, getDiskExtents, b) != nil {
		return false
	}
	for i := range min(binary.LittleEndian.Uint32(b), most) {
		if binary.LittleEndian.Uint32(b[header+i*extent:]) == disk {
			return true
		}
	}
	return false
}

// letter returns where a volume is mounted, or else its name.
func letter(volume []uint16) string {
	paths := make([]uint16, windows.MAX_PATH)
	var n uint32
	if windows.GetVolumePathNamesForVolumeName(&volume[0], &paths[0], windows.MAX_PATH, &n) != nil || paths[0] == 0 {
		return windows.UTF16ToString(volume)
	}
	return windows.UTF16ToString(paths)
}

// control sends a control code that has no input.
func control(f *os.File, code uint32, out []byte) error {
	var to *byte
	if len(out) > 0 {
		to = &out[0]
	}
	var n uint32
	return windows.DeviceIoControl(windows.Handle(f.Fd()), code, nil, 0, to, uint32(len(out)), &n, nil)
}

// allowHoles makes a file sparse, if its file system can.
func allowHoles(f *os.File) { _ = control(f, windows.FSCTL_SET_SPARSE, nil) }
