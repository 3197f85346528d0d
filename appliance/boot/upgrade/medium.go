package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/admin/osimage"
	"skep/store/errkind"
)

const (
	// skeletonName is the file on the medium that has the disk image without the kernel and
	// the initramfs.
	skeletonName = "install/disk.img.zst"
	// installedMarker is the file on the ESP by which the medium's GRUB finds the disk.
	installedMarker = "skep-installed"
)

var (
	// ErrNoMedium means that no drive has the ISO. A USB drive may appear seconds after the start.
	ErrNoMedium = errkind.Errorf(errdefs.ErrNotFound, "no CD or USB drive contains Skep's ISO (volume label SWARM): use 'skep os install DISK IMAGE' instead")
	// ErrNotEmpty means that the disk has a partition table or a file system, and was left alone.
	ErrNotEmpty = refuse("the disk is not empty: use 'skep os install --force' to overwrite it")
)

// Unattended says how a machine installs itself from the ISO.
type Unattended struct {
	// Disk is the name of the disk, such as sda or /dev/sda.
	Disk string
	// NodeFile and the files in the directory Beside are copied to the partition SWARM-CONFIG.
	NodeFile, Beside string
	// Mount is a directory below which the medium and the partitions are mounted meanwhile.
	Mount string
}

// InstallFromMedium installs the system of the ISO on an empty disk, and ejects a CD. It calls
// progress with the name of each step.
//
// The beginning of the disk is written last. Until then the disk counts as empty, so after
// an error or a power cut the installation can be repeated.
func InstallFromMedium(ctx context.Context, u Unattended, progress func(string)) error {
	name, err := diskName(u.Disk)
	if err != nil {
		return err
	}
	if isMedium(name) {
		return invalid("disk %s is the installation medium: %s", name, disks("/sys"))
	}
	medium, err := findMedium()
	if err != nil {
		return err
	}
	progress(fmt.Sprintf("Installing from %s on %s", medium, name))
	err = mountedAs("iso9660", unix.MS_RDONLY, "", "/dev/"+medium, u.medium(), func() error { return u.install(ctx, name, progress) })
	if err != nil {
		return fmt.Errorf("install on disk %s: %w", name, err)
	}
	addBootEntry(name, progress)
	if eject(medium) {
		progress("Ejected " + medium)
	}
	return nil
}

func (u Unattended) medium() string { return filepath.Join(u.Mount, "medium") }

func (u Unattended) install(ctx context.Context, name string, progress func(string)) error {
	f, size, err := openEmpty(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	skeleton, err := os.Open(filepath.Join(u.medium(), skeletonName))
	if err != nil {
		return err
	}
	defer func() { _ = skeleton.Close() }()
	disk := &headless{File: f}
	if err = WriteImage(ctx, disk, size, skeleton, ""); err != nil {
		return err
	}
	table, err := disk.table(size)
	if err != nil {
		return err
	}
	progress("Copying the system and the node file")
	if err = disk.mounted(table, espName, filepath.Join(u.Mount, "esp"), u.copySystem); err != nil {
		return err
	}
	err = disk.mounted(table, configName, filepath.Join(u.Mount, "config"), func(at string) error { return copyNodeFile(u.NodeFile, u.Beside, at) })
	if err != nil {
		return err
	}
	table.Renew() // otherwise all disks that were installed from this ISO would have the same GUIDs
	return disk.finish(table)
}

// openEmpty opens an empty disk exclusively, and returns its size.
func openEmpty(name string) (*os.File, int64, error) {
	f, size, err := openDisk(name)
	if err != nil {
		return nil, 0, err
	}
	if err = empty(f); errors.Is(err, errNotEmpty) {
		err = ErrNotEmpty
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

// copySystem fills slot A of the ESP that is mounted at a directory, and reads it back.
func (u Unattended) copySystem(at string) error {
	esp := ESP(at)
	m, err := manifest(esp, SlotA)
	if err != nil {
		return err
	}
	for _, name := range osimage.UpdateFiles() {
		if err := copyTo(esp, SlotA, filepath.Join(u.medium(), SlotA.Dir(), name)); err != nil {
			return err
		}
	}
	if err := compare(esp, SlotA, m); err != nil {
		return fmt.Errorf("%w, or the medium is damaged", err)
	}
	return os.WriteFile(esp.path(installedMarker), []byte("The ISO starts the disk that has this file.\n"), 0o644)
}

// findMedium returns the name of the block device that has the ISO.
func findMedium() (string, error) {
	entries, err := os.ReadDir("/sys/block")
	if err != nil {
		return "", err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "fd") && isMedium(e.Name()) {
			return e.Name(), nil
		}
	}
	return "", ErrNoMedium
}

// openDrive opens a block device without waiting for a CD, and without closing a tray.
func openDrive(name string) (*os.File, error) {
	return os.OpenFile("/dev/"+name, os.O_RDONLY|unix.O_NONBLOCK, 0)
}

// isMedium reports whether a block device has a primary volume descriptor of ISO 9660 with
// the name SWARM.
func isMedium(name string) bool {
	f, err := openDrive(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	var d [72]byte
	_, err = f.ReadAt(d[:], 16*2048)
	return err == nil && string(d[:6]) == "\x01CD001" && strings.TrimRight(string(d[40:]), " ") == "SWARM"
}

// eject reports whether the device is a CD drive and has opened. If not, the medium's GRUB
// starts the disk.
func eject(name string) bool {
	const cdromEject = 0x5309
	if !strings.HasPrefix(name, "sr") {
		return false
	}
	f, err := openDrive(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	return unix.IoctlSetInt(int(f.Fd()), cdromEject, 0) == nil
}
