package blockdev

import (
	"fmt"
	"slices"
	"strings"

	"skep/admin/config"
)

// minSize is the size in bytes that a disk must have to be formatted.
const minSize = 256 << 20

// ToMount returns the device that is mounted for a disk of the node file. If its Kind is empty, it
// is an empty device that has to be formatted first. system is the disk that the machine started
// from.
func ToMount(all []Device, want config.Disk, system string) (Device, error) {
	d, err := Find(all, want)
	if err != nil {
		return d, err
	}
	onSystemDisk := d.Name == system || d.Parent == system
	if system != "" && onSystemDisk {
		return d, fmt.Errorf("%s holds the OS image and its data partition; choose another disk", d.Name)
	}
	parts := slices.DeleteFunc(slices.Clone(all), func(p Device) bool { return p.Parent != d.Name })
	// Only the user can tell a new disk of this kind from one that is encrypted without a header.
	noise := len(parts) == 0 && want.Blank == config.BlankRandom && d.isNoise()
	if noise {
		d.Content = Content{} // random bytes may match a short signature
	}
	switch {
	case len(parts) == 1 && parts[0].Mountable():
		return parts[0], nil
	case len(parts) > 0:
		var names []string
		for _, p := range parts {
			names = append(names, p.Path())
		}
		return d, fmt.Errorf("%s has the partitions %s; specify one of them by its label or path", d.Name, strings.Join(names, ", "))
	case d.Mountable():
		return d, nil
	case !noise && !d.Empty():
		if d.isNoise() {
			return d, fmt.Errorf("%s contains only random bytes, so Skep did not format it; if it is a new volume that its provider encrypts, "+
				"add 'blank: random' to its entry in the node file. Data that is encrypted without a header looks the same, and would be erased", d.Name)
		}
		// No known signature does not mean no data: it may be a member of a RAID, or have a damaged header.
		return d, fmt.Errorf("%s contains data that is not an ext4, XFS, Btrfs or FAT file system, so Skep did not format it; "+
			"to discard that data, fill the disk with zeros in 'skep os debug'", d.Name)
	case d.Size < minSize:
		return d, fmt.Errorf("%s is too small: it has %d MiB, and at least %d MiB are required", d.Name, d.Size>>20, minSize>>20)
	}
	return d, nil // it is empty, and may be formatted
}

// Empty reports whether the device is blank, or has only what an interrupted formatting left.
func (d Device) Empty() bool {
	if d.Kind != "" {
		return false
	}
	f, err := d.Open()
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	blank, _ := IsBlank(f, d.Size) // a disk that cannot be read is not empty
	return blank || Ext4Unfinished(f)
}

// isNoise is [IsNoise] for the device. One that cannot be read is not.
func (d Device) isNoise() bool {
	f, err := d.Open()
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	noise, _ := IsNoise(f, d.Size)
	return noise
}
