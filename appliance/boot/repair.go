package boot

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"skep/appliance/boot/blockdev"
)

// dataFlags are the options of file systems that keep data.
const dataFlags = unix.MS_NOATIME | unix.MS_NODEV

// mountChecked mounts an ext4 file system. If the kernel has recorded errors in it or refuses to mount it, e2fsck
// first makes the repairs that are safe without a person.
func (st *storage) mountChecked(ctx context.Context, device, dir string) error {
	mount := func() error { return unix.Mount(device, dir, "ext4", dataFlags, "") }
	if !hasErrors(device) && mount() == nil {
		return nil
	}
	st.journal.log("data: checking %s", device)
	output, err := repair(ctx, "/sbin/e2fsck", device)
	st.journal.log("%s", output)
	if err == nil {
		err = mount()
	}
	if err != nil {
		return fmt.Errorf("the file system on disk %s (%s) is damaged, and cannot be repaired automatically without risking data (%w)", device, dir, err)
	}
	return nil
}

func hasErrors(device string) bool {
	f, err := os.Open(device)
	if err != nil {
		return true
	}
	defer func() { _ = f.Close() }()
	return blockdev.Ext4HasErrors(f)
}

// repair runs e2fsck in its automatic ("preen") mode, which stops before any change that could lose data. Using
// os/exec is safe here, because the supervisor is not reaping children while disks are being mounted.
func repair(ctx context.Context, e2fsck, device string) (output string, err error) {
	c := exec.CommandContext(ctx, e2fsck, "-f", "-p", device)
	out, err := c.CombinedOutput()
	const corrected = 1 | 2 // the bits of its exit status that mean success
	ranToEnd := c.ProcessState != nil && c.ProcessState.Exited()
	if ranToEnd && c.ProcessState.ExitCode()&^corrected == 0 {
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("e2fsck: %w", err)
	}
	return string(out), err
}
