package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/admin/osimage/gpt"
	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/crypt"
	"skep/appliance/boot/initctl"
)

// The data partition is mounted on /var, and holds everything that the machine keeps across reboots. It is set up in
// two steps. openData mounts an existing file system early in the boot. createData formats a new partition later,
// once the node file has said whether to encrypt it. If the partition cannot be used, /var is a tmpfs, so that the
// node still starts and can report the problem.

// dataState is the state of the data partition.
type dataState int

const (
	// inMemory: there is no partition, or it cannot be used. /var is a tmpfs.
	inMemory dataState = iota
	// unformatted: the partition waits for the node file, which may ask for encryption.
	unformatted
	// waitsForKey: /var is a tmpfs until an operator gives the key.
	waitsForKey
	mounted
)

// data is the data partition.
type data struct {
	state dataState
	// partition is the open block device, and size its length in bytes. It stays open because vault uses it.
	partition *os.File
	size      int64
	// used is set if the partition has had a file system, or may have had one. It is then never formatted.
	used bool
	// vault manages the keys of an encrypted (LUKS) partition. It is nil if the partition is not encrypted, or not
	// yet.
	vault *crypt.Vault
}

// storage finds, formats and mounts the data partition and the additional disks from the node file.
type storage struct {
	journal  *journal
	problems *problems
	args     arguments
	hardware *hardware
	file     *nodeFile

	disk   *disk // the boot disk; nil if the machine runs from memory
	noData bool  // see [initctl.Findings]
	data   data
	// extraDisks are those that mountDisks has tried to mount.
	extraDisks []config.Disk
}

// openData mounts the data partition on /var if it has a file system. On the first boot it adds the partition to the
// partition table, and if the disk has grown, it enlarges the partition.
func (st *storage) openData(ctx context.Context) error {
	if st.disk == nil {
		return mountVarInMemory()
	}
	p, err := st.disk.dataPartition()
	if err == nil {
		err = st.openPartition(ctx, p)
	}
	return st.fallBackToMemory(err)
}

// fallBackToMemory returns err. If that error left /var without the data partition, it also mounts a tmpfs there, so
// that the node still starts and an operator can reach it.
func (st *storage) fallBackToMemory(err error) error {
	if err == nil || st.data.state == mounted {
		return err
	}
	if st.data.state != waitsForKey {
		st.data.state = inMemory
		err = fmt.Errorf("%w; %s", err, noStorageText)
	}
	st.noData = true
	return errors.Join(err, mountVarInMemory())
}

// openPartition finds out what the data partition holds, and mounts it if it can. It never formats: an
// empty partition waits for createData.
func (st *storage) openPartition(ctx context.Context, p gpt.Partition) (err error) {
	d := &st.data
	device := st.disk.device(p.Number)
	if err = st.hardware.await(ctx, time.Second, func() bool { _, err := os.Stat(device); return err == nil }); err != nil {
		return fmt.Errorf("%s: %w", device, err)
	}
	if d.partition, err = os.OpenFile(device, os.O_RDWR, 0); err != nil {
		return err
	}
	_, d.size = st.disk.table.Extent(p)
	d.used = !st.disk.isUnused()
	content, err := blockdev.ProbeExt4(d.partition)
	if err != nil {
		return err
	}
	if content != blockdev.Ext4Formatted {
		// It may be encrypted. A header that is there but cannot be read is an error, and never a
		// reason to format.
		if d.vault, err = crypt.ReadVault(d.partition, crypt.OpenTPM); err == nil {
			return st.openVault(ctx)
		} else if !errors.Is(err, crypt.ErrNoVolume) {
			return err
		}
	}
	if mayFormat(content, d.used) {
		d.state = unformatted
		return nil
	}
	// Anything else may be the user's data, perhaps damaged. Check and mount it, or fail and leave it untouched.
	return st.mountData(ctx, device, d.size, false)
}

// mayFormat reports whether a partition is empty and was never used.
func mayFormat(content blockdev.Ext4State, used bool) bool {
	return content == blockdev.Ext4Empty && !used
}

// createData formats a new data partition, with the encryption that the node file asks for. If the partition already
// has data, it only reports a mismatch with the node file.
func (st *storage) createData(ctx context.Context) (err error) {
	switch d := &st.data; {
	case d.state == mounted && d.encryption() != st.file.cfg.Encryption:
		st.problems.set("encryption", encryptionDiffers(d.encryption(), st.file.cfg.Encryption))
	case d.state != unformatted:
		// It has data, or cannot be used.
	case st.file.expectsFile:
		// The file may ask for encryption, which cannot be added later.
		err = errors.New(initctl.NotFormatted + " has been fetched")
	case st.file.cfg.Encryption == config.ByKey:
		d.state = waitsForKey
		err = errors.New("the new data partition is waiting for its encryption key")
	case st.file.cfg.Encryption == config.ByTPM:
		if d.vault, err = crypt.CreateWithTPM(d.partition, crypt.OpenTPM); err == nil {
			err = st.mountVault(ctx)
		}
	case st.file.mayWantEncryption:
		err = errors.New(initctl.NotFormatted + " is valid, because that file may ask for encryption")
	default:
		if err = blockdev.FormatExt4(d.partition); err == nil {
			err = st.mountData(ctx, d.partition.Name(), d.size, true)
		}
	}
	return st.fallBackToMemory(err)
}

func encryptionDiffers(actual, wanted string) string {
	if actual == "" {
		return "the node file asks for encryption, but the data partition is not encrypted; the setting takes effect only after 'skep os reset', which removes all data"
	}
	return fmt.Sprintf("the data partition was created with 'encryption: %s', but the node file has %q; change the node file to match", actual, wanted)
}

// mountData mounts device, which has size bytes, on /var. fresh means that it was just formatted, and still needs its
// own UUID.
func (st *storage) mountData(ctx context.Context, device string, size int64, fresh bool) error {
	if err := st.mountChecked(ctx, device, "/var"); err != nil {
		return err
	}
	st.data.state = mounted
	st.noData = false
	makeVarDirs("/var")
	var err error
	if fresh {
		err = blockdev.IdentifyExt4("/var")
	}
	go st.grow("data", "/var", size) // in the background, because it takes a minute on large disks
	// From now on, the partition is never formatted again, even if damage makes it look empty.
	return errors.Join(err, st.disk.markUsed())
}

// grow enlarges the file system on dir to size bytes, and reports a failure as a problem of part.
func (st *storage) grow(part, dir string, size int64) {
	if err := blockdev.GrowExt4(dir, size); err != nil {
		st.journal.log("%s: %v", part, err)
		st.problems.set(part, err.Error())
	}
}

// mountVarInMemory mounts a tmpfs on /var.
func mountVarInMemory() error {
	defer makeVarDirs("/var")
	return unix.Mount("tmpfs", "/var", "tmpfs", unix.MS_NODEV, "mode=0755,size=80%")
}

// makeVarDirs creates the directories that programs expect in /var, and the targets of the read-only root's symlinks.
func makeVarDirs(top string) {
	for _, dir := range append(config.KeptDirs(), "/lib", "/tmp") {
		_ = os.MkdirAll(top+dir, 0o755)
	}
	_ = os.Chmod(top+"/tmp", os.ModeSticky|0o777) // mkdir would apply the umask, and skip a directory that exists
	_ = os.Symlink("/run", top+"/run")
}
