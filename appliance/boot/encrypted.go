package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/crypt"
	"skep/appliance/boot/initctl"
)

// The data partition can be encrypted with LUKS; package crypt calls such a partition and its keys a "vault". With
// "encryption: tpm" the TPM unlocks it during the boot. With a key, or if the TPM fails, the node first starts with
// /var in memory, and waits for "skep os unlock".

// unlockReplyDelay gives the node time to respond to "skep os unlock" before it is restarted.
const unlockReplyDelay = time.Second

// encryption returns how the partition is encrypted, as a value of the node file's key "encryption".
func (d *data) encryption() string {
	switch {
	case d.vault != nil:
		return d.vault.Mode()
	case d.state == waitsForKey:
		return config.ByKey
	}
	return ""
}

// openVault unlocks and mounts an encrypted partition with the TPM. If that is not possible, it returns an error and
// leaves the partition waiting for a key.
func (st *storage) openVault(ctx context.Context) error {
	d := &st.data
	if d.vault.Mode() != config.ByTPM {
		d.state = waitsForKey
		return errors.New("the data partition is locked and waiting for its key")
	}
	anyState, err := d.vault.OpenWithTPM()
	if err != nil {
		d.state = waitsForKey
		return fmt.Errorf("the data partition is locked and waiting for its recovery key: %w", err)
	}
	if anyState {
		// The previous boot replaced the boot loader, and relaxed the TPM policy for that; see sealForAnyState.
		// Tighten it again now.
		st.sealForThisState()
	}
	return st.mountVault(ctx)
}

// sealForThisState lets the TPM release the partition's key only in the current Secure Boot state.
func (st *storage) sealForThisState() {
	if err := st.data.vault.Seal(false); err != nil {
		st.problems.set("TPM", "cannot seal the data partition's key for the current Secure Boot state: "+err.Error())
	}
}

// sealForAnyState lets the TPM release the partition's key in any Secure Boot state, until the next boot. The node
// asks for this before it replaces a boot loader, which may change that state.
func (d *data) sealForAnyState() error {
	if d.encryption() != config.ByTPM {
		return nil
	}
	return d.vault.Seal(true)
}

// mountVault mounts the partition of an open vault. It formats one that was never used.
func (st *storage) mountVault(ctx context.Context) error {
	d := &st.data
	if st.hardware.loader == nil {
		return errors.New("the kernel modules are missing")
	}
	_ = st.hardware.loader.Load("aesni_intel", "aes_ce_blk") // a processor has one of them at most
	if err := st.hardware.loader.Load("dm_crypt", "xts"); err != nil {
		return err
	}
	device, err := crypt.Map("data", d.partition.Name(), d.size, d.vault.Key())
	if err != nil {
		return err
	}
	// Even if the partition table says that the partition is unused, another program may have rewritten the table. So
	// format only if the decrypted content has no file system either.
	written, err := hasFileSystem(device)
	fresh := !d.used && !written
	if err == nil && fresh {
		err = format(device)
	}
	if err != nil {
		return err
	}
	if d.vault.Mode() == config.ByTPM {
		if err = writeFile(initctl.RecoveryKey, []byte(d.vault.RecoveryKey()), 0o600); err != nil {
			return err
		}
	}
	return st.mountData(ctx, device, d.size-crypt.DataOffset, fresh)
}

func hasFileSystem(device string) (bool, error) {
	f, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }()
	return blockdev.HasExt4Superblock(f)
}

func format(device string) error {
	f, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(blockdev.FormatExt4(f), f.Close())
}

// unlock tries a key from an operator. If it is right, the node is stopped shortly afterwards, the partition is
// mounted, and the node is started again.
func (m *machine) unlock(ctx context.Context, key string) (err error) {
	d := &m.storage.data
	defer debug.FreeOSMemory() // deriving the key takes a lot of memory
	switch {
	case m.unlocked || d.state != waitsForKey:
		return errors.New("the data partition is not locked")
	case d.vault == nil:
		// The partition is new, and the operator's first key becomes its key.
		d.vault, err = crypt.CreateWithKey(d.partition, key)
	default:
		err = d.vault.OpenWithKey(key)
	}
	if errors.Is(err, crypt.ErrWrongKey) {
		return errors.New("wrong key for the data partition")
	} else if err != nil {
		return err
	}
	m.unlocked = true
	if d.vault.Mode() == config.ByTPM {
		// The operator needed the recovery key because the TPM failed. Seal a new key, so that the next boot works
		// unattended.
		m.storage.sealForThisState()
	}
	after(ctx, unlockReplyDelay, func() { m.child.interrupt(func() { m.switchToUnlockedData(ctx) }) })
	return nil
}

// switchToUnlockedData replaces the tmpfs on /var with the unlocked partition, and repeats the boot steps that depend
// on /var. The node must not be running.
func (m *machine) switchToUnlockedData(ctx context.Context) {
	m.problems.set("data", "")
	m.runSteps(ctx, []step{
		{name: "data", run: func(ctx context.Context) error {
			m.storage.data.state = inMemory
			if err := unix.Unmount("/var", unix.MNT_DETACH); err != nil {
				return fmt.Errorf("unmount /var: %w", err)
			}
			return m.storage.fallBackToMemory(m.storage.mountVault(ctx))
		}},
		{name: "clock", run: restoreClock},
		{name: "identity", run: m.net.identify},
		{name: "disks", run: m.storage.mountDisks},
		{name: "findings", run: m.publishFindings},
	})
}
