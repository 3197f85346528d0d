package boottest_test

import (
	"testing"

	"skep/appliance/e2e/nodetest"
)

// TestImage_RefusesABootThatWouldFail updates the only manager from the previous release. It then tries to go back above
// that release's format level, and to do without the disk of its volumes.
func TestImage_RefusesABootThatWouldFail(t *testing.T) {
	needsVM(t)
	t.Parallel()
	const disks = "disks: [{path: /dev/vdb, mount: /var/lib/skep/volumes}]\n"
	dir, api := t.TempDir(), port(t)
	o, disk := newOperator(t, api), unpack(t, releasedImage(t))
	o.lines += tool(t, o.dir, o.binary, "os", "key", "key") + disks
	o.writeNodeFile(disk + "@@1M")
	update := o.nextUpdate()
	tool(t, dir, "truncate", "-s", "1G", disk, "volumes")
	m := start(t, dir, "released", append(userNetwork(api), "-m", roomy,
		"-drive", "if=virtio,format=raw,file="+disk, "-drive", "if=virtio,format=raw,file="+dir+"/volumes")...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("Restarting", o.skep("os", "update", "--detach", update))
	m.until("B +next +runs", o.skep("os", "status"))
	m.until("swarm has format level 7", o.skep("swarm", "level", "--raise"))
	m.once("(?s)format level 7, and that system reads levels up to 6.*--force", failing(o.skep("os", "rollback")))

	nodetest.BusyboxArchive(t, dir+"/busybox.tar")
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	m.once("", o.skep("tag", "busybox", "127.0.0.1:1/db"))
	m.once("", o.skep("service", "create", "-d", "--no-resolve-image", "--name", "db", "--stop-grace-period", "0s", "--mount", "src=rows,dst=/d,volume-driver=local",
		"127.0.0.1:1/db", "sleep", "1d"))
	m.until("", o.skep("exec", "db", "sh", "-c", "echo kept >/d/row"))
	m.until("B +next +runs\n", o.skep("os", "status"))
	const reason = "has files on the disk with /dev/vdb"
	m.once(reason, failing(o.typing("disks:", "node-file", "apply", "--patch", "-")))
	m.once("is confirmed", o.typing("disks:", "node-file", "apply", "--patch", "--force", "-"))
	m.until("would not return to its swarm .*"+reason, o.skep("status"))
	m.once(reason, failing(o.skep("os", "reboot")))
	m.once("after a reboot:\n.*"+reason, failing(o.skep("os", "update", "--detach", update)))
	m.once("", o.skep("os", "reboot", "--force"))
	m.until("waiting for its data at /d", o.skep("service", "ps", "--no-trunc", "db"))

	m.once("is confirmed", o.typing(disks, "node-file", "apply", "--patch", "-"))
	m.once("", o.skep("os", "reboot"))
	m.until("^kept\n$", o.skep("exec", "db", "cat", "/d/row"))
	m.powerOff()
}
