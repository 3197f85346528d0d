package boottest_test

import (
	"fmt"
	"testing"
)

// TestImage_WithDamagedDataWaitsAndIsReset damages the data partition of a manager beyond what
// is safe to repair.
func TestImage_WithDamagedDataWaitsAndIsReset(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	disk := imageDisk(t, "-cloud")
	o := newOperator(t, api)
	o.writeNodeFile(disk + "@@1M")
	tool(t, "", "qemu-img", "resize", "-q", "-f", "raw", disk, "1G")
	args := []string{
		"-drive", "if=none,id=d,format=raw,file=" + disk, "-device", "virtio-blk-pci,drive=d",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=",
	}
	m := start(t, dir, "whole", args...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.powerOff()

	// Both superblocks are gone, so the partition looks as if it had never been formatted.
	tool(t, "", "dd", "if=/dev/zero", "of="+disk, "bs=1M", "seek=274", "count=130", "conv=notrunc")
	m = start(t, dir, "damaged", args...)
	m.until("is damaged.*neither founds nor joins", o.skep("status"))
	m.once("^inactive", o.skep("info", "--format", "{{.Swarm.LocalNodeState}}"))
	if out, err := o.skep("swarm", "init")(t.Context()); err == nil {
		t.Errorf("it founded a swarm in memory: %s", out)
	}
	m.once("", o.skep("os", "reset", "--force"))
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.until(`PROBLEMS\s+none`, o.skep("status"))
	m.powerOff()
}
