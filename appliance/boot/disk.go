package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/bootentry"
)

// The kernel runs the OS image from an initramfs, so it does not know which disk it was booted from. This file finds
// that disk, and maintains its partition table (GPT). Two partitions matter: SWARM-CONFIG has the node's configuration,
// and the data partition, which the first boot adds, is mounted on /var.

const (
	configPartition = gpt.ConfigName
	dataPartition   = gpt.DataName
)

const (
	// diskTimeout is how long a disk may take to appear: USB disks appear seconds after
	// their driver.
	diskTimeout = 20 * time.Second
	// minDataSize is the size in bytes that a data partition must have.
	minDataSize = 256 << 20
	// keysSize covers the LUKS headers and the first seven keyslots of an encrypted partition.
	keysSize = 2 << 20
	// wasUsed is the GPT attribute bit of a data partition that has had a file system. Such a partition is never
	// formatted, even if it looks empty. See layout.go.
	wasUsed = 1 << 48

	noStorageText = "no persistent storage: this node will not create or join a swarm"
)

// disk is the disk that the machine booted from.
type disk struct {
	name  string // as in /sys/block
	table *gpt.Table
}

// findDisk finds the boot disk, which it recognizes by the partition SWARM-CONFIG. Without one, the machine runs from
// memory. That is an error unless the kernel was booted with skep.live=1, as it is from the ISO or by PXE.
func (st *storage) findDisk(ctx context.Context) error {
	timeout := diskTimeout
	switch {
	case st.args["skep.iso"] == "1": // wait briefly: if an installed disk were missed, the node would create a swarm in memory
		timeout = driveTimeout
	case st.args["skep.live"] == "1":
		timeout = 50 * time.Millisecond
	}
	var candidates []*disk
	err := st.hardware.await(ctx, timeout, func() bool {
		candidates = filterByESP(searchDisks(), st.args["skep.esp"])
		return len(candidates) > 0
	})
	if len(candidates) > 0 {
		st.disk = candidates[0]
	}
	if len(candidates) > 1 {
		return fmt.Errorf("both %s and %s contain the OS image, and the boot loader cannot tell them apart; using %[1]s: disconnect the other disk", candidates[0].name, candidates[1].name)
	}
	if err != nil && st.args["skep.live"] == "1" {
		return nil
	}
	if err != nil {
		st.noData = true
		return fmt.Errorf("cannot find the boot disk, which has a partition %s (%w); %s", configPartition, err, noStorageText)
	}
	return nil
}

// diskName returns the disk that the machine started from, as in /sys/block, or "".
func (st *storage) diskName() string {
	if st.disk == nil {
		return ""
	}
	return st.disk.name
}

// filterByESP returns the disks whose EFI system partition has the GUID esp, which the boot loader passes to the
// kernel. Older boot loaders pass none, and then all disks are returned.
func filterByESP(disks []*disk, esp string) []*disk {
	id, err := gpt.ParseGUID(esp)
	if err != nil {
		return disks
	}
	return slices.DeleteFunc(disks, func(d *disk) bool {
		p := d.table.Find(gpt.ESPName)
		return p == nil || p.ID != id
	})
}

// updateBootEntry updates the UEFI boot menu after the first boot has given the partitions new GUIDs. The menu's
// entry refers to a partition by its GUID, and would otherwise no longer work.
func (st *storage) updateBootEntry(context.Context) error {
	old, err := gpt.ParseGUID(st.args["skep.esp"])
	startedFromDisk := err == nil && st.disk != nil
	if !startedFromDisk {
		return nil
	}
	// The table in memory may have GUIDs that were never written.
	d, err := readDisk(st.disk.name)
	if err != nil {
		return err
	}
	if esp := d.table.Find(gpt.ESPName); esp != nil && esp.ID != old {
		return bootentry.OfMachine.Follow(old, esp.ID)
	}
	return nil
}

// searchDisks returns the disks on which the OS image is installed.
func searchDisks() (found []*disk) {
	entries, _ := os.ReadDir("/sys/block")
	for _, e := range entries {
		// These are in memory, or are files.
		if name := e.Name(); strings.HasPrefix(name, "loop") || strings.HasPrefix(name, "ram") || strings.HasPrefix(name, "zram") {
			continue
		}
		if d, err := readDisk(e.Name()); err == nil && d.table.Find(configPartition) != nil {
			found = append(found, d)
		}
	}
	return found
}

func readDisk(name string) (*disk, error) {
	size, sector, err := gpt.Geometry("/sys/block/" + name)
	if err != nil {
		return nil, err
	}
	f, err := os.Open("/dev/" + name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	table, err := gpt.Read(f, size, sector)
	return &disk{name: name, table: table}, err
}

// device returns the path of a partition.
func (d *disk) device(number int) string { return "/dev/" + partitionName(d.name, number) }

func partitionName(disk string, number int) string {
	if last := disk[len(disk)-1]; last >= '0' && last <= '9' {
		return disk + "p" + strconv.Itoa(number)
	}
	return disk + strconv.Itoa(number)
}

// markUsed notes in the table that the data partition has had a file system.
func (d *disk) markUsed() error {
	if !d.noteUse() {
		return nil
	}
	f, err := os.OpenFile("/dev/"+d.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(d.table.Write(f), f.Close())
}

// dataPartition returns the data partition. It creates the partition if it is missing, and enlarges it if there is
// free space after it.
func (d *disk) dataPartition() (gpt.Partition, error) {
	f, err := os.OpenFile("/dev/"+d.name, os.O_RDWR, 0)
	if err != nil {
		return gpt.Partition{}, err
	}
	defer func() { _ = f.Close() }()
	before := slices.Clone(d.table.Partitions)
	p, added, err := d.findData(f)
	if err != nil {
		return gpt.Partition{}, err
	}
	grown, err := d.table.Grow(p.Number)
	if err != nil || slices.Equal(before, d.table.Partitions) {
		return *p, err
	}
	if err = errors.Join(d.table.Write(f), f.Sync()); err != nil {
		return gpt.Partition{}, fmt.Errorf("write the partition table of %s: %w", d.name, err)
	}
	switch {
	case added:
		err = d.notifyKernel(f, unix.BLKPG_ADD_PARTITION, *p)
	case grown:
		err = d.notifyKernel(f, unix.BLKPG_RESIZE_PARTITION, *p)
	}
	return *p, err
}

// notifyKernel has the kernel add or resize one partition. The kernel refuses to read the
// whole table again while a partition of the disk is in use.
func (d *disk) notifyKernel(f *os.File, op int, p gpt.Partition) error {
	start, length := d.table.Extent(p)
	part := unix.BlkpgPartition{Start: start, Length: length, Pno: int32(p.Number)}
	arg := unix.BlkpgIoctlArg{Op: int32(op), Datalen: int32(unsafe.Sizeof(part)), Data: (*byte)(unsafe.Pointer(&part))}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKPG, uintptr(unsafe.Pointer(&arg))); errno != 0 {
		return fmt.Errorf("notify the kernel of partition %d: %w", p.Number, errno)
	}
	return nil
}
