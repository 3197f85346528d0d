package boottest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// TestImage_IsAServerInACloud starts a machine whose firmware names a cloud. A stand-in for the
// metadata service has its node file, which asks for further disks and for a key of the data partition.
func TestImage_IsAServerInACloud(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api, files := t.TempDir(), port(t), built(t, "image", "test", "-cloud")
	o := newOperator(t, api)
	const key = "correct horse battery"
	userData := o.lines + `encryption: key
swarm: {advertise: eth0, init: {}}
modules: [wireguard]
sysctls: {net.core.somaxconn: 1234}
disks:
  - {serial: new, mount: /var/lib/skep/volumes}
  - {serial: used, mount: /mnt/used}
`
	const foreign = "data of somebody"
	if err := os.WriteFile(dir+"/used", []byte(foreign), 0o600); err != nil {
		t.Fatal(err)
	}
	tool(t, dir, "truncate", "-s", "300M", "new", "used")
	hardware := append(ownDisk(t, dir, testDisk(t, "-cloud")), "-smbios", "type=1,manufacturer=Hetzner",
		"-kernel", files+"/vmlinuz", "-initrd", files+"/initrd.zst", "-append", "console=ttyS0 printk.devkmsg=on cryptomgr.notests skep.metadata=10.0.2.100",
		"-drive", "if=none,id=n,format=raw,file="+dir+"/new", "-device", "virtio-blk-pci,drive=n,serial=new",
		"-drive", "if=none,id=o,format=raw,file="+dir+"/used", "-device", "virtio-blk-pci,drive=o,serial=used", "-device", "virtio-net-pci,netdev=u,romfile=")
	with := func(text string) []string {
		metadata := serve(t, map[string]string{"/hetzner/v1/metadata": "hostname: cloud1\n", "/hetzner/v1/userdata": text})
		return append(slices.Clone(hardware), "-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,%s", api, metadata))
	}
	m := start(t, dir, "first", with(userData)...)
	m.until("skep os unlock", o.skep("status"))
	m.once("must have at least 12", failing(o.typing("short", "os", "unlock")))
	m.once("is unlocked", o.typing(key+"\n", "os", "unlock"))
	m.until("cloud1 +Ready +Active +Leader", o.skep("node", "ls"))
	m.once(`(?s)new +ext4 +skep-disk +/var/lib/skep/volumes.*used +unknown`, o.skep("os", "disks"))
	m.once("(?s)used.*/mnt/used is empty and read-only", o.skep("status"))
	m.once(`eth0 .* virtio_net +up +1500 +10\.0\.2\.15/24`, o.skep("os", "network"))

	nodetest.BusyboxArchive(t, dir+"/busybox.tar")
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	const limits = "ulimit -n; ulimit -u; cat /proc/sys/vm/max_map_count /proc/sys/vm/overcommit_memory /sys/kernel/mm/transparent_hugepage/enabled"
	const ask = "timeout 3 wget -qO- http://10.0.2.100/hetzner/v1/metadata || echo kept out"
	m.once(`(?s)^1048576\nunlimited\n1048576\n1\n.*\[madvise\].*kept out`, o.skep("run", "--rm", "-v", "db:/db", "-v", "/srv/site:/site", "busybox", "sh", "-c", limits+"; echo rows >/db/f; echo page >/site/f; "+ask))
	m.once("^1234\nlive\n", o.skep("os", "debug", "busybox", "cat", "/proc/sys/net/core/somaxconn", "/sys/module/wireguard/initstate"))
	m.once("The change is confirmed", o.typing("metadata: {containers: true}", "node-file", "apply", "--patch", "-"))
	m.once("", o.skep("os", "report", "-o", dir+"/report.tar.gz"))
	if all := tool(t, dir, "tar", "xOf", "report.tar.gz"); !strings.Contains(all, "skep.metadata=") || strings.Contains(all, "PRIVATE KEY-----\n") {
		t.Error("the report lacks the kernel's log, or has a key")
	}
	m.powerOff()
	opensWithCryptsetup(t, dir+"/disk", key)

	// A change of the user-data does not undo the one through the API.
	m = start(t, dir, "second", with(strings.Replace(userData, "1234", "2345", 1))...)
	m.until("wrong key for the data partition", failing(o.typing("another long key", "os", "unlock")))
	m.once("is unlocked", o.typing(key, "os", "unlock"))
	m.until("cloud1 +Ready +Active +Leader", o.skep("node", "ls"))
	m.once("^rows\npage\nhostname: cloud1", o.skep("run", "--rm", "-v", "db:/db", "-v", "/srv/site:/site", "busybox", "sh", "-c", "cat /db/f /site/f; "+ask))
	// A full disk is repaired from a container.
	m.once("No space left", failing(o.skep("run", "-v", "/srv/site:/site", "busybox", "sh", "-c", fill)))
	m.once("^2345\n", o.skep("os", "debug", "busybox", "sh", "-c", "rm /host/var/srv/site/big* && cat /proc/sys/net/core/somaxconn"))
	m.powerOff()
	if out := tool(t, dir, "debugfs", "-R", "ls", "new"); !strings.Contains(out, " db ") {
		t.Errorf("the volume is not on its disk:\n%s", out)
	}
	if used, err := os.ReadFile(dir + "/used"); err != nil || strings.TrimRight(string(used), "\x00") != foreign {
		t.Errorf("the disk with data was changed: %v", err)
	}
}

// fill takes all room on a disk without writing it, in ever smaller files.
const fill = "for size in 256M 64M 16M 4M 1M 256K 64K 16K 4K; do while fallocate -l $size /site/big$((++n)); do :; done; done; exit 1"

// serve serves documents by their paths, and returns the option of QEMU's network that makes them
// those of http://10.0.2.100.
func serve(t *testing.T, documents map[string]string) string {
	t.Helper()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text, ok := documents[r.URL.Path]; ok {
			fmt.Fprint(w, text)
		} else {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(web.Close)
	return forward(web)
}

func forward(web *httptest.Server) string {
	return "guestfwd=tcp:10.0.2.100:80-cmd:busybox nc " + strings.Replace(strings.TrimPrefix(web.URL, "http://"), ":", " ", 1)
}

// TestISO_InstallsItself starts a machine with an empty disk from an ISO whose node file names that disk.
func TestISO_InstallsItself(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	tool(t, dir, o.binary, "image", "write", imageFile(t, ".iso", "-cloud"), "own.iso", "--config", o.save("hostname: metal1\ninstall: {disk: vda}\nswarm: {init: {}}\n"))
	tool(t, dir, "qemu-img", "create", "-q", "-f", "qcow2", "disk", "1G")
	m := start(t, dir, "installed",
		"-drive", "if=none,id=c,media=cdrom,format=raw,readonly=on,file="+dir+"/own.iso", "-device", "virtio-scsi-pci", "-device", "scsi-cd,drive=c,bootindex=0",
		"-drive", "if=none,id=d,format=qcow2,file="+dir+"/disk", "-device", "virtio-blk-pci,drive=d,bootindex=1",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=")
	m.until("A +\\S+ +runs", o.skep("os", "status"))
	m.until("metal1 +Ready +Active +Leader", o.skep("node", "ls"))
	m.well(o.skep("status"))
	m.powerOff()
}
