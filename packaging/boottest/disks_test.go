package boottest_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// TestImage_KeepsNamelessDisksApart has disks without serial numbers, as Proxmox makes them, and a config
// drive on a USB stick. It moves the volumes as the manual says. Then two disks swap their names.
func TestImage_KeepsNamelessDisksApart(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o, disk := newOperator(t, api), imageDisk(t)
	disks := func(mount string) string {
		return "disks: [{path: /dev/vda, mount: /mnt/a}, {path: /dev/vdb, mount: /mnt/b}, " +
			"{path: /dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_drive-scsi1, mount: " + mount + "}]\n"
	}
	tool(t, dir, "mkdir", "-p", "drive/openstack/latest")
	tool(t, dir, "cp", o.save("swarm: {init: }\n"+disks("/mnt/new")), "drive/openstack/latest/user_data")
	tool(t, dir, "genisoimage", "-quiet", "-R", "-V", "config-2", "-o", "drive.iso", "drive")
	tool(t, dir, "truncate", "-s", "1G", disk, "a", "b", "new")
	with := func(order ...string) []string {
		args := slices.Concat(userNetwork(api), guestAgent(dir+"/agent"), []string{
			"-m", roomy, "-device", "virtio-scsi-pci",
			"-drive", "if=none,id=drive-scsi0,format=raw,file=" + disk, "-device", "scsi-hd,drive=drive-scsi0,bootindex=0",
			"-drive", "if=none,id=drive-scsi1,format=raw,discard=on,file=" + dir + "/new", "-device", "scsi-hd,drive=drive-scsi1",
			"-drive", "if=none,id=c,format=raw,readonly=on,file=" + dir + "/drive.iso", "-device", "qemu-xhci", "-device", "usb-storage,drive=c",
		})
		for _, name := range order {
			args = append(args, "-drive", fmt.Sprintf("if=none,id=%s,format=raw,file=%s/%[1]s", name, dir), "-device", "virtio-blk-pci,drive="+name)
		}
		return args
	}
	m := start(t, dir, "first", with("a", "b")...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("drive-scsi1 +ext4 +skep-disk +/var/mnt/new", o.skep("os", "disks"))
	m.once(`"path":"/var/mnt/new","trimmed":[1-9]`, askAgent(dir+"/agent", "guest-fstrim"))
	m.once(`"return":\{\}`, askAgent(dir+"/agent", "guest-set-time"))
	nodetest.BusyboxArchive(t, dir+"/busybox.tar")
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	run := []string{"run", "--rm", "-v", "/mnt/a:/a", "-v", "/mnt/b:/b", "-v", "db:/db", "busybox", "sh", "-c"}
	m.once("", o.skep(append(run, "for d in a b db; do echo $d >/$d/f; done")...))

	const volumes = "/var/lib/skep/volumes"
	m.once("", o.skep("os", "debug", "busybox", "mkdir", "-p", "/host"+volumes+"/.swarm/id"))
	m.once("", o.skep("os", "debug", "busybox", "sh", "-c", recipe(t)))
	m.once("", o.typing(disks(volumes), "node-file", "apply", "--patch", "-"))
	m.powerOff()

	m = start(t, dir, "swapped", with("b", "a")...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("drive-scsi1 +ext4 +skep-disk +"+volumes, o.skep("os", "disks"))
	m.once("^a\nb\ndb\n$", o.skep(append(run, "cat /a/f /b/f /db/f")...))
	m.well(o.skep("status"))
	m.powerOff()

	m = start(t, dir, "missing", with("b")...)
	m.until("(?s)vda is now the disk for /mnt/b.*/mnt/a is empty and read-only", o.skep("status"))
	m.powerOff()
}

// recipe returns the script by which the manual moves volumes to another disk.
func recipe(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/os-disks.md")
	found := regexp.MustCompile(`skep os debug alpine sh -c '(.*)'`).FindSubmatch(page)
	if found == nil {
		t.Fatalf("the page has no such command: %v", err)
	}
	return string(found[1])
}

// TestImage_SurvivesRepartitioning changes the entry of an encrypted data partition as people do to
// enlarge it. Only an image that is written over the disk gives the data up.
func TestImage_SurvivesRepartitioning(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o, disk := newOperator(t, api), dir+"/disk.img"
	tool(t, dir, o.binary, "image", "write", imageFile(t, ".img.zst", "-cloud"), "new.img", "--size", "1G", "--config", o.save("encryption: key\nswarm: {init: }\n"))
	tool(t, dir, "cp", "new.img", disk)
	boot := func(name, key string) (node string) {
		m := start(t, dir, name, append(userNetwork(api), "-drive", "if=virtio,format=raw,file="+disk)...)
		m.until("skep os unlock", o.skep("status"))
		m.once("is unlocked", o.typing(key, "os", "unlock"))
		m.until("Ready +Active +Leader", o.skep("node", "ls"))
		node = m.until(".", o.skep("node", "ls", "-q"))
		m.powerOff()
		return node
	}
	const key = "correct horse battery"
	node := boot("first", key)
	for name, change := range map[string]string{"unnamed": "-e -d 4 -n 4:274M:0", "deleted": "-e -d 4"} {
		tool(t, "", "truncate", "-s", "+500M", disk)
		tool(t, "", "sgdisk", append(strings.Fields(change), disk)...)
		if again := boot(name, key); again != node {
			t.Errorf("%s: the node is %s; it was %s", name, again, node)
		}
	}
	tool(t, dir, "dd", "if=new.img", "of="+disk, "bs=1M", "count=274", "conv=notrunc")
	if boot("overwritten", "quite another key") == node {
		t.Error("a new image has the old node")
	}
}

// TestImage_ComesFromARelease updates a machine that a released version has set up, lets a container
// take longer to stop than that version did, and resets the machine.
func TestImage_ComesFromARelease(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o, disk := newOperator(t, api), unpack(t, releasedImage(t))
	o.lines += tool(t, o.dir, o.binary, "os", "key", "key") + "disks: [{path: /dev/vdb, mount: /var/lib/skep/volumes}]\n"
	o.writeNodeFile(disk + "@@1M")
	tool(t, dir, "truncate", "-s", "1G", disk, "volumes")
	m := start(t, dir, "released", append(userNetwork(api), "-m", roomy,
		"-drive", "if=virtio,format=raw,file="+disk, "-drive", "if=virtio,format=raw,file="+dir+"/volumes")...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	node := m.until(".", o.skep("node", "ls", "-q"))
	nodetest.BusyboxArchive(t, dir+"/busybox.tar")
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	run := []string{"run", "-v", "db:/db", "busybox", "sh", "-c"}
	m.once("", o.skep(append(run, "echo old >/db/f")...))
	m.once("runs next", o.skep("os", "update", o.nextUpdate()))
	m.until("^"+node+"$", o.skep("node", "ls", "-q"))

	m.once("", o.skep("run", "-d", "--name", "db", "--pid", "host", "--stop-timeout", "120", "-v", "db:/db", "busybox",
		"sh", "-c", `trap "sleep 60; echo stopped >>/db/f; exit" TERM; echo runs; while :; do sleep 1; done`))
	m.until("runs", o.skep("logs", "db"))
	m.once("", o.skep("os", "reset", "--force"))
	m.starts(3)
	if again := m.until(".", o.skep("node", "ls", "-q")); again == node {
		t.Error("the node is the same after a reset")
	}
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	m.once("^old\nstopped\n$", o.skep(append(run, "cat /db/f")...))
	m.powerOff()
}
