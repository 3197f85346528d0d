package blockdev

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"skep/admin/config"
)

// The node file, the machine's configuration, has an entry for each additional disk. An entry may name its disk by a
// kernel name such as /dev/sdb, but the kernel can assign those names in another order at each boot, and the wrong
// disk would then be mounted. This file provides stable identities: a file system label that ties a disk to its
// entry, and the IDs that the hardware reports.

// OwnLabel is the file system label of a disk that Skep has formatted. [LabelFor] adds a suffix to it.
const OwnLabel = "skep-disk"

// LabelFor returns the label for the disk of an entry that uses a kernel name. The label has a hash of the entry, so
// it says to which entry the disk belongs. If the user changes the entry, the label no longer matches, and the entry
// takes the disk that is at its path then.
func LabelFor(d config.Disk) string {
	return fmt.Sprintf("%s-%.3x", OwnLabel, sha256.Sum256([]byte(d.Path+"\x00"+d.MountPoint())))
}

// CheckNotTaken returns an error if the path of the entry want leads to the disk of another of the entries. That
// happens if want's own disk is missing or late, and the kernel has given its name to the next one.
func CheckNotTaken(all []Device, want config.Disk, entries []config.Disk) error {
	d, err := Find(all, want)
	if err != nil {
		return err
	}
	if !ByKernelName(want) || d.Label == LabelFor(want) {
		return nil // its name cannot move, or the label says that it is the right disk
	}
	for _, other := range entries {
		// Another entry that uses a kernel name owns only the disk that has its label.
		noClaim := ByKernelName(other) && d.Label != LabelFor(other)
		if other == want || noClaim {
			continue
		}
		if theirs, err := Find(all, other); err == nil && theirs.Name == d.Name {
			return fmt.Errorf("%s is now the disk for %s; run 'skep os disks' to list this machine's disks", d.Name, other.Mount)
		}
	}
	return nil
}

// ByKernelName reports whether the node file names a disk by a path such as /dev/sdb, which can change.
func ByKernelName(d config.Disk) bool {
	return d.Mount != "" && d.Path != "" && !strings.HasPrefix(d.Path, "/dev/disk/")
}

// IsOwn reports whether Skep has formatted the device.
func (d Device) IsOwn() bool { return d.Label == OwnLabel || strings.HasPrefix(d.Label, OwnLabel+"-") }

// deviceID returns the ID of a SCSI disk that has no serial number, such as a disk of Proxmox. dir is the disk's
// directory in sysfs.
func deviceID(dir string) string {
	page, _ := os.ReadFile(filepath.Join(dir, "device/vpd_pg83")) // without the page, the ID is empty
	return designator(page)
}

// designator returns the first name of the logical unit in the page "Device Identification" of SCSI.
// The page and each of its descriptors have a header of four bytes.
func designator(page []byte) string {
	const (
		header         = 4 // the last byte of a descriptor's header is the length of its value
		binary         = 1 // a code set
		vendorSpecific = 0 // a kind of designator
		naa            = 3 // the kind that is a world wide name
	)
	for rest := page[min(header, len(page)):]; len(rest) >= header && len(rest) >= header+int(rest[3]); rest = rest[header+int(rest[3]):] {
		value := rest[header : header+int(rest[3])]
		codeSet := rest[0] & 0xf
		kind := rest[1] & 0xf
		isVendorText := kind == vendorSpecific && codeSet != binary
		ofPort := rest[1]&0x30 != 0
		switch {
		case ofPort:
			// It identifies the port or the target through which the disk is reached, not the disk.
		case isVendorText && clean(value) != "":
			return clean(value)
		case kind == naa:
			return hex.EncodeToString(value)
		}
	}
	return ""
}

// isIDOf reports whether a name in udev's /dev/disk/by-id is that of a disk with a serial number.
func isIDOf(name, serial string) bool {
	isWorldWideName := name == "wwn-0x"+serial || name == "scsi-3"+serial
	endsWithSerial := strings.HasSuffix(name, "_"+serial) || strings.HasSuffix(name, "-"+serial)
	return serial != "" && (isWorldWideName || endsWithSerial)
}
