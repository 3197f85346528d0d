package blockdev

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// member is a device's place in a Btrfs file system, which may have several devices, as a mirror does.
type member struct {
	fileSystem [16]byte
	// number tells the devices apart, and count is how many there are.
	number, count uint64
}

// memberOf reads the superblock in the beginning of a device.
func memberOf(head []byte) member {
	super := head[65536:]
	return member{
		fileSystem: [16]byte(super[0x20:]),
		count:      binary.LittleEndian.Uint64(super[0x88:]),
		number:     binary.LittleEndian.Uint64(super[0xc9:]),
	}
}

// areOneFileSystem reports whether the devices are different members of one file system. A disk and its clone are not.
func areOneFileSystem(devices []Device) bool {
	seen := map[uint64]bool{}
	for _, d := range devices {
		if d.member.count < 2 || d.member.fileSystem != devices[0].member.fileSystem || seen[d.member.number] {
			return false
		}
		seen[d.member.number] = true
	}
	return true
}

// MountOptions returns the options that tell the kernel of all devices of d's file system. It fails if one is
// missing: halves of a mirror that were written apart cannot be joined again.
func MountOptions(all []Device, d Device) (string, error) {
	if d.member.count < 2 {
		return "", nil
	}
	members := slices.DeleteFunc(slices.Clone(all), func(o Device) bool { return o.member.fileSystem != d.member.fileSystem })
	var paths []string
	for _, m := range members {
		paths = append(paths, m.Path())
	}
	if !areOneFileSystem(members) {
		return "", fmt.Errorf("one of the Btrfs devices %s is a clone of another; disconnect the clone", strings.Join(paths, ", "))
	}
	if uint64(len(members)) < d.member.count {
		return "", fmt.Errorf("the Btrfs file system has %d devices, but this machine has only %s; "+
			"connect the missing devices, or replace a failed one with btrfs-progs in 'skep os debug'", d.member.count, strings.Join(paths, ", "))
	}
	return "device=" + strings.Join(paths, ",device="), nil
}
