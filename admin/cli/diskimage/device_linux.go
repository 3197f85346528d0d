package diskimage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// OpenDevice opens a whole disk that is not in use.
func OpenDevice(path string) (*Device, error) {
	disk, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	sys := filepath.Join("/sys/class/block", filepath.Base(disk))
	if _, err = os.Stat(sys + "/partition"); err == nil {
		whole, _ := filepath.EvalSymlinks(sys)
		return nil, fmt.Errorf("%s is a partition; specify the whole disk, /dev/%s", path, filepath.Base(filepath.Dir(whole)))
	}
	// With O_EXCL the kernel refuses a disk if it or one of its partitions is
	// mounted or part of another device.
	f, err := os.OpenFile(disk, os.O_RDWR|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return nil, fmt.Errorf("%s is in use%s; unmount it first", path, mounts(sys))
	}
	if err != nil {
		return nil, err
	}
	d := &Device{File: f}
	if d.Size, err = f.Seek(0, io.SeekEnd); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err == nil {
		d.sector, err = unix.IoctlGetInt(int(f.Fd()), unix.BLKSSZGET)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	model, _ := os.ReadFile(sys + "/device/model")
	d.Model = strings.TrimSpace(string(model))
	parts, _ := filepath.Glob(sys + "/*/partition")
	for _, p := range parts {
		d.Partitions = append(d.Partitions, filepath.Base(filepath.Dir(p)))
	}
	return d, nil
}

// mounts returns where a disk or one of its partitions is mounted, or nothing.
func mounts(sys string) string {
	numbers, _ := filepath.Glob(sys + "/*/dev")
	table, _ := mountinfo.GetMounts(nil)
	for _, path := range append(numbers, sys+"/dev") {
		number, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		for _, m := range table {
			if fmt.Sprintf("%d:%d", m.Major, m.Minor) == strings.TrimSpace(string(number)) {
				return fmt.Sprintf(": %s is mounted at %s", filepath.Base(filepath.Dir(path)), m.Mountpoint)
			}
		}
	}
	return ""
}

// allowHoles does nothing: Linux leaves holes by itself.
func allowHoles(*os.File) {}
