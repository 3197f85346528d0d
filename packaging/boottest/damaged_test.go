package boottest_test

import (
	"fmt"
	"testing"
)

// TestImage_WithDamagedDataRepairsItOrWaits damages the data partition of a manager: first in
// a way that is safe to repair, then beyond that.
func TestImage_WithDamagedDataRepairsItOrWaits(t *testing.T) {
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
	node := m.until(".", o.skep("node", "ls", "-q"))
	m.powerOff()

	// A wrong count of links, and the mark that the kernel leaves when it finds one.
	data := fmt.Sprintf("%s?offset=%d", disk, 274<<20)
	for _, request := range []string{"set_inode_field <2> links_count 9", "set_super_value state 2"} {
		tool(t, "", "debugfs", "-w", "-R", request, data)
	}
	m = start(t, dir, "repaired", args...)
	m.until(node, o.skep("node", "ls", "-q"))
	m.until("(?s)data: checking.*ref count is 9.*FIXED", o.skep("os", "logs", "kernel"))
	m.well(o.skep("status"))
	m.powerOff()
	tool(t, "", "e2fsck", "-fn", data)

	// Both superblocks are gone, so the partition looks as if it had never been formatted.
	tool(t, "", "dd", "if=/dev/zero", "of="+disk, "bs=1M", "seek=274", "count=130", "conv=notrunc")
	m = start(t, dir, "damaged", args...)
	m.until("is damaged.*will not create or join a swarm", o.skep("status"))
	m.once("^inactive", o.skep("info", "--format", "{{.Swarm.LocalNodeState}}"))
	if out, err := o.skep("swarm", "init")(t.Context()); err == nil {
		t.Errorf("it founded a swarm in memory: %s", out)
	}
	m.once("", o.skep("os", "reset", "--force"))
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.well(o.skep("status"))
	m.powerOff()
}
