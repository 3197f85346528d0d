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

// replyTime is how long the node has to answer its client before it is stopped.
const replyTime = time.Second

// encryption says what opens the partition, in the words of the node file.
func (d *data) encryption() string {
	switch {
	case d.vault != nil:
		return d.vault.Mode()
	case d.state == waitsForKey:
		return config.ByKey
	}
	return ""
}

// openVault opens and mounts an encrypted partition, if it needs no operator.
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
		// Before it replaced a boot loader, the last run allowed any state. That must end with this start.
		st.sealForThisState()
	}
	return st.mountVault(ctx)
}

func (st *storage) sealForThisState() {
	if err := st.data.vault.Seal(false); err != nil {
		st.problems.set("TPM", "cannot seal the data partition's key for the current Secure Boot state: "+err.Error())
	}
}

// sealForAnyState lets the next start open the partition whatever its Secure Boot state is.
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
	// The partition table says that it is unused, but other programs rewrite tables. So the decrypted
	// content must have no file system either.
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

// unlock takes an operator's key. If it is right, the node is started again on the partition.
func (m *machine) unlock(ctx context.Context, key string) (err error) {
	d := &m.storage.data
	defer debug.FreeOSMemory() // of the key's derivation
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
		// The TPM has failed to open it. With a new seal, the next start needs no recovery key.
		m.storage.sealForThisState()
	}
	after(ctx, replyTime, func() { m.child.interrupt(func() { m.moveToVault(ctx) }) })
	return nil
}

// moveToVault replaces /var in memory by the partition, and repeats the steps that depend on it.
func (m *machine) moveToVault(ctx context.Context) {
	m.problems.set("data", "")
	m.runSteps(ctx, []step{
		{name: "data", run: func(ctx context.Context) error {
			m.storage.data.state = inMemory
			if err := unix.Unmount("/var", unix.MNT_DETACH); err != nil {
				return fmt.Errorf("unmount /var: %w", err)
			}
			return m.storage.orMemory(m.storage.mountVault(ctx))
		}},
		{name: "clock", run: restoreClock},
		{name: "identity", run: m.net.identify},
		{name: "disks", run: m.storage.mountDisks},
		{name: "findings", run: m.publishFindings},
	})
}
