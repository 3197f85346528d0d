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

// OwnLabel is the label of a disk that a machine has formatted. [LabelFor] adds a suffix to it.
const OwnLabel = "skep-disk"

// LabelFor returns the label of such a disk that the node file names by a path such as /dev/sdb. The
// kernel may give those names in another order at the next start, so the label says to which entry the
// disk belongs. An entry that is changed has another label, and so takes the disk that has its path then.
func LabelFor(d config.Disk) string {
	return fmt.Sprintf("%s-%.3x", OwnLabel, sha256.Sum256([]byte(d.Path+"\x00"+d.MountPoint())))
}

// CheckNotTaken returns an error if the path of an entry leads to the disk of another one: its own disk
// is missing or late, and the other has moved up to that name.
func CheckNotTaken(all []Device, want config.Disk, entries []config.Disk) error {
	d, err := Find(all, want)
	if err != nil {
		return err
	}
	if !ByKernelName(want) || d.Label == LabelFor(want) {
		return nil // its name cannot move, or the label says that it is the right disk
	}
	for _, other := range entries {
		// An entry with such a name has a claim only to the disk with its label.
		noClaim := ByKernelName(other) && d.Label != LabelFor(other)
		if other == want || noClaim {
			continue
		}
		if theirs, err := Find(all, other); err == nil && theirs.Name == d.Name {
			return fmt.Errorf("%s is the disk of %s now; skep os disks lists this machine's disks", d.Name, other.Mount)
		}
	}
	return nil
}

// ByKernelName reports whether the node file names a disk by a path such as /dev/sdb, which can change.
func ByKernelName(d config.Disk) bool {
	return d.Mount != "" && d.Path != "" && !strings.HasPrefix(d.Path, "/dev/disk/")
}

// IsOwn reports whether a machine has formatted the device.
func (d Device) IsOwn() bool { return d.Label == OwnLabel || strings.HasPrefix(d.Label, OwnLabel+"-") }

// deviceID returns what identifies a SCSI disk that has no serial number, as Proxmox's have not.
func deviceID(dir string) string {
	page, _ := os.ReadFile(filepath.Join(dir, "device/vpd_pg83")) // then it has none
	return designator(page)
}

// designator returns the first name of the logical unit in the page "Device Identification" of SCSI.
// The page and each of its descriptors have a header of four bytes.
func designator(page []byte) string {
	const header, binary, vendorSpecific, naa = 4, 1, 0, 3
	for rest := page[min(header, len(page)):]; len(rest) >= header && len(rest) >= header+int(rest[3]); rest = rest[header+int(rest[3]):] {
		value := rest[header : header+int(rest[3])]
		codeSet := rest[0] & 0xf
		kind := rest[1] & 0xf
		isVendorText := kind == vendorSpecific && codeSet != binary
		ofPort := rest[1]&0x30 != 0
		switch {
		case ofPort:
			// It names the way to the disk, not the disk.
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
