package boot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/boot/blockdev"
	"skep/store/durable"
)

// This file mounts the additional disks that the node file lists under "disks". The boot disk is in disk.go.

// templateLabel is the label of a newly formatted file system. The data partition keeps it. An additional disk is
// relabelled at its first mount.
const templateLabel = "SWARMDATA"

// mountDisks mounts the additional disks. A disk that fails is reported as a problem, and does not stop the others.
func (st *storage) mountDisks(ctx context.Context) error {
	if st.noData {
		return nil // the node joins no swarm without its data partition, and unlocking that repeats this step
	}
	disks, err := rememberDisks(stateDir+"/disks", st.file.cfg.Disks, st.file.withoutFile)
	st.extraDisks = disks
	if len(disks) == 0 {
		return err
	}
	if st.hardware.loader != nil {
		_ = st.hardware.loader.Load(st.file.cfg.Modules...) // a disk may need one; the node reports failures
	}
	var devices []blockdev.Device
	_ = st.hardware.await(ctx, diskTimeout, func() bool { // each missing one is reported below
		devices = blockdev.List()
		return !slices.ContainsFunc(disks, func(d config.Disk) bool { return blockdev.CheckNotTaken(devices, d, disks) != nil })
	})
	for _, d := range disks {
		if err := st.mountDisk(ctx, devices, d, disks); err != nil {
			st.journal.log("disk %s: %v", d, err)
			st.problems.set("disk "+d.String(), err.Error())
		}
	}
	return err
}

// rememberDisks returns the disks to mount, and saves that list in file. If the node file is lost (withoutFile), it
// returns the list from the last boot instead, because services would otherwise start with empty volumes.
func rememberDisks(file string, named []config.Disk, withoutFile bool) (disks []config.Disk, err error) {
	if text, err := os.ReadFile(file); err == nil {
		_ = json.Unmarshal(text, &disks) // a damaged file counts as an empty list
	}
	if withoutFile || slices.Equal(disks, named) {
		return disks, nil
	}
	text, _ := json.Marshal(named) // cannot fail
	return named, durable.ReplaceFile(file, text, 0o600)
}

// mountDisk mounts a disk. If that fails, it mounts an empty, read-only tmpfs in its place. Otherwise a database
// would initialize itself in the empty directory, and run without its data.
func (st *storage) mountDisk(ctx context.Context, devices []blockdev.Device, d config.Disk, all []config.Disk) error {
	dir := d.MountPoint()
	mode := os.FileMode(0o755)
	if filepath.Dir(dir) == st.file.cfg.DataDir {
		mode = 0o700
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		return fmt.Errorf("not mounted, because that would hide the existing files in %s", d.Mount)
	}
	device, err := blockdev.ToMount(devices, d, st.diskName())
	err = cmp.Or(blockdev.CheckNotTaken(devices, d, all), err)
	if err == nil {
		err = st.mountDevice(ctx, device, d)
	}
	if isMounted, _ := mountinfo.Mounted(dir); err != nil && !isMounted {
		return errors.Join(fmt.Errorf("%w\n%s is empty and read-only", err, d.Mount), unix.Mount("missing", dir, "tmpfs", restrictedFlags|unix.MS_RDONLY, "mode=0755"))
	}
	return err
}

// mountDevice mounts a disk's block device, and formats it first if it is empty. It relabels and enlarges only file
// systems that Skep created.
func (st *storage) mountDevice(ctx context.Context, device blockdev.Device, d config.Disk) (err error) {
	dir := d.MountPoint()
	switch device.Kind {
	case "":
		// blockdev.ToMount returns a device without a kind only if it is blank, or half formatted by us.
		st.journal.log("disk %s: formatting the empty device %s", d, device.Name)
		if err = format(device.Path()); err != nil {
			return err
		}
	case "ext4":
		// Checked and mounted below.
	default:
		// Skep creates only ext4, so this is the user's file system, and is mounted as it is.
		var options string
		_ = st.hardware.await(ctx, diskTimeout, func() bool { // the other half of a mirror may appear later
			options, err = blockdev.MountOptions(blockdev.List(), device)
			return err == nil
		})
		if err == nil {
			err = unix.Mount(device.Path(), dir, device.Kind, dataFlags, options)
		}
		if err != nil {
			return fmt.Errorf("mount %s (%s): %w", device.Name, device.Kind, err)
		}
		return nil
	}
	if err = st.mountChecked(ctx, device.Path(), dir); err != nil {
		return err
	}
	// The template's label on a whole disk means that the power failed between the formatting and this step.
	justFormatted := device.Kind == ""
	stillTemplate := device.Label == templateLabel && device.Parent == ""
	if justFormatted || stillTemplate {
		device.Label = blockdev.OwnLabel
		err = errors.Join(blockdev.IdentifyExt4(dir), blockdev.LabelExt4(dir, device.Label))
	}
	if !device.IsOwn() { // other file systems are left as they are
		return err
	}
	// The node file names this disk as the kernel does, such as sdb, and that name may change at the next boot. The
	// label lets us find the disk again.
	if label := blockdev.LabelFor(d); blockdev.ByKernelName(d) && device.Label != label {
		err = errors.Join(err, blockdev.LabelExt4(dir, label))
	}
	go st.grow("disk "+d.String(), dir, device.Size)
	return err
}

// dataMounts returns the mount points of the data partition and the additional disks, one per device.
func dataMounts() (dirs []string) {
	all, _ := mountinfo.GetMounts(mountinfo.PrefixFilter("/var")) // after an error the list is empty
	seen := map[string]bool{}
	for _, mount := range all {
		if slices.Contains([]string{"ext4", "xfs", "btrfs"}, mount.FSType) && !seen[mount.Source] {
			seen[mount.Source] = true
			dirs = append(dirs, mount.Mountpoint)
		}
	}
	return dirs
}
