package blockdev

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"skep/admin/config"
)

// Device is a disk or a partition.
type Device struct {
	// Name is as in /dev. Parent is that of a partition's disk.
	Name, Parent  string
	Size          int64
	Model, Serial string
	Content
}

// Path returns the device's file.
func (d Device) Path() string { return "/dev/" + d.Name }

// Open opens the device to read it. It does not wait for a drive's medium.
func (d Device) Open() (*os.File, error) {
	return os.OpenFile(d.Path(), os.O_RDONLY|unix.O_NONBLOCK, 0)
}

// List returns the disks that have a medium, each followed by its partitions.
func List() (all []Device) {
	virtual := regexp.MustCompile(`^(loop|ram|zram|fd|dm-|nbd)\d+$`)
	entries, _ := os.ReadDir("/sys/block")
	for _, e := range entries {
		if !virtual.MatchString(e.Name()) {
			all = append(all, disk(filepath.Join("/sys/block", e.Name()))...)
		}
	}
	return all
}

func disk(dir string) []Device {
	d := describe(dir)
	if d.Size == 0 || attribute(dir, "hidden") == "1" {
		return nil
	}
	d.Model = attribute(dir, "device/model")
	d.Serial = cmp.Or(attribute(dir, "serial"), attribute(dir, "device/serial"), unitSerial(dir), deviceID(dir))
	all := []Device{d}
	partitions, _ := filepath.Glob(filepath.Join(dir, "*", "partition"))
	for _, p := range partitions {
		part := describe(filepath.Dir(p))
		part.Parent = d.Name
		all = append(all, part)
	}
	return all
}

func describe(dir string) Device {
	sectors, _ := strconv.ParseInt(attribute(dir, "size"), 10, 64)
	d := Device{Name: filepath.Base(dir), Size: sectors * 512}
	if d.Size == 0 {
		return d
	}
	if f, err := d.Open(); err == nil {
		d.Content = Probe(f)
		_ = f.Close()
	}
	return d
}

func attribute(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name)) // not every driver has each
	return clean(text)
}

func clean(text []byte) string { return strings.ToValidUTF8(string(bytes.Trim(text, " \n\x00")), "?") }

// unitSerial returns the serial number of a SCSI or SATA disk. Its page has a header of four bytes.
func unitSerial(dir string) string {
	page, _ := os.ReadFile(filepath.Join(dir, "device/vpd_pg80"))
	return clean(page[min(4, len(page)):])
}

// Find returns the one device that a disk of the node file names. It takes udev's paths
// /dev/disk/by-label/LABEL and /dev/disk/by-id/…SERIAL, too.
func Find(all []Device, want config.Disk) (Device, error) {
	// A name such as /dev/sdb may have moved to another disk since the last start. The label has not.
	if ByKernelName(want) {
		label := LabelFor(want)
		if marked := slices.DeleteFunc(slices.Clone(all), func(d Device) bool { return d.Label != label }); len(marked) == 1 {
			return marked[0], nil
		}
	}
	found := slices.DeleteFunc(slices.Clone(all), func(d Device) bool { return !matches(d, want) })
	switch {
	case len(found) == 0:
		return Device{}, fmt.Errorf("this machine has no disk with %s; run 'skep os disks' to list its disks", describeWanted(want))
	case len(found) == 1, areOneFileSystem(found):
		return found[0], nil
	}
	return Device{}, fmt.Errorf("both %s and %s have %s; the node file must identify exactly one disk", found[0].Name, found[1].Name, describeWanted(want))
}

func describeWanted(d config.Disk) string {
	if d.Path != "" {
		return "the path " + d.Path
	}
	return "the " + d.String()
}

func matches(d Device, want config.Disk) bool {
	if label, ok := strings.CutPrefix(want.Path, "/dev/disk/by-label/"); ok {
		want = config.Disk{Label: label}
	}
	switch {
	case want.Serial != "":
		return d.Serial == want.Serial
	case want.Label != "":
		// The labels of our own disks may have a suffix: see LabelFor.
		anyOwnDisk := want.Label == OwnLabel && d.IsOwn()
		return d.Label == want.Label || anyOwnDisk
	case strings.HasPrefix(want.Path, "/dev/disk/by-id/"):
		return isIDOf(filepath.Base(want.Path), d.Serial)
	}
	return d.Path() == want.Path
}

// FindWhole returns the disk with a name, a path or a serial number.
func FindWhole(all []Device, name string) (Device, error) {
	all = slices.DeleteFunc(slices.Clone(all), func(d Device) bool { return d.Parent != "" })
	if strings.HasPrefix(name, "/") {
		return Find(all, config.Disk{Path: name})
	}
	if d, err := Find(all, config.Disk{Path: "/dev/" + name}); err == nil {
		return d, nil
	}
	return Find(all, config.Disk{Serial: name})
}
