package boottest_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// hardware are kinds of disks, each with a network card that is found beside it.
var hardware = []struct {
	name, card string
	disk       []string // devices; %s is the drive
}{
	{"AHCI", "e1000e", []string{"ide-hd,drive=%s"}},
	{"NVMe", "rtl8139", []string{"nvme,serial=skep,drive=%s"}},
	{"SCSI", "vmxnet3", []string{"pvscsi", "scsi-hd,drive=%s"}},
	{"USB", "e1000", []string{"qemu-xhci", "usb-storage,drive=%s"}},
}

// TestImage_IsInstalledOnEachKindOfDisk starts a machine over the network, installs the
// image on its disks, and starts from each of them.
func TestImage_IsInstalledOnEachKindOfDisk(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	files := built(t, "image", "test")
	tool(t, files, "cp", "vmlinuz", "initrd.zst", dir)
	hardware := hardware
	if testing.Short() {
		hardware = hardware[:1]
	}
	o := newOperator(t, api)
	file, err := os.ReadFile(o.nodeFile())
	if err != nil {
		t.Fatal(err)
	}
	script := "#!ipxe\nkernel vmlinuz initrd=initrd.zst skep.live=1 skep.config=http://10.0.2.100/vm1.yaml console=ttyS0\ninitrd initrd.zst\nboot\n"
	if err = os.WriteFile(dir+"/start", []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	network := fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api)
	disks := make([][]string, len(hardware))
	live := []string{
		"-netdev", network + ",bootfile=start,tftp=" + dir + "," + serve(t, map[string]string{"/vm1.yaml": string(file)}),
		"-device", "virtio-net-pci,netdev=u,bootindex=0",
	}
	for i, h := range hardware {
		path := fmt.Sprintf("%s/disk%d", dir, i)
		tool(t, "", "qemu-img", "create", "-q", "-f", "qcow2", path, "1G")
		disks[i] = []string{"-drive", fmt.Sprintf("if=none,id=d%d,format=qcow2,file=%s", i, path)}
		for _, device := range h.disk {
			disks[i] = append(disks[i], "-device", strings.ReplaceAll(device, "%s", fmt.Sprint("d", i)))
		}
		live = append(live, disks[i]...)
	}
	m := start(t, dir, "network", live...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	told, err := o.skep("os", "install", "none", dir+"/start")(t.Context())
	if err == nil {
		t.Error("it was installed on no disk")
	}
	names := regexp.MustCompile(`(\w+) \(1\.1 GB QEMU`).FindAllStringSubmatch(told, -1)
	if len(names) != len(hardware) {
		t.Fatalf("want %d disks: %s", len(hardware), told)
	}
	for _, name := range names {
		m.once("Copying the node file", o.skep("os", "install", name[1], files+"/skep-test-amd64.img.zst"))
	}
	m.powerOff()

	for i, h := range hardware {
		t.Run(h.name, func(t *testing.T) {
			m := start(t, t.TempDir(), h.name, append(disks[i], "-netdev", network, "-device", h.card+",netdev=u,romfile=")...)
			m.until("vm1 +Ready +Active +Leader", o.skep("node", "ls"))
			m.powerOff()
		})
	}
}

// TestImage_StartsOverTheNetworkWithUEFI takes the manual's script. No way to start needs more memory, so the
// system is compressed as in a release. With less memory than promised, the machine must say what is wrong.
func TestImage_StartsOverTheNetworkWithUEFI(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	tool(t, built(t, "initramfs", "test", "-level", "19"), "cp", "vmlinuz", "microcode.cpio", "initrd.zst", dir)
	script := regexp.MustCompile("#!ipxe[^`]+").FindString(tool(t, "", "cat", "../../docs/bare-metal.md"))
	here := strings.NewReplacer("skep.config=http://boot.example/", "console=ttyS0 skep.config=http://10.0.2.100/", "http://boot.example/", "")
	if err := os.WriteFile(dir+"/start", []byte(here.Replace(script)), 0o600); err != nil {
		t.Fatal(err)
	}
	server := serve(t, map[string]string{"/nodes/52:54:00:12:34:56.yaml": tool(t, "", "cat", o.nodeFile())})
	args := append(firmwares[1].arguments(t), "-device", "virtio-net-pci,netdev=u,bootindex=0",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,bootfile=start,tftp=%s,%s", api, dir, server))
	const complaint = "the machine has too little memory"
	m := start(t, dir, "promised", args...)
	m.until("vm1 +Ready +Active +Leader", o.skep("node", "ls"))
	if strings.Contains(m.until(`MARK \S+ api`, m.console), complaint) {
		t.Error("the system does not fit")
	}
	m.powerOff()

	m = start(t, dir, "smaller", append(args, "-m", "340")...)
	m.until(complaint, m.console)
	m.cutPower()
}

// TestImage_TellsOfACrash has the kernel of a machine stop for good. Only the watchdog
// restarts it then, and only the firmware knows what the kernel said.
func TestImage_TellsOfACrash(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	disk := testDisk(t)
	o := newOperator(t, api)
	o.writeNodeFile(disk + "@@1M")
	tool(t, "", "qemu-img", "resize", "-q", "-f", "raw", disk, "1G")
	m := start(t, dir, "crashed", append(
		firmwares[1].arguments(t), "-device", "i6300esb", "-drive", "if=none,id=d,format=raw,file="+disk, "-device", "virtio-blk-pci,drive=d",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=")...)
	m.until("watchdog: enabled; it reboots the machine if it hangs", o.skep("os", "logs", "kernel"))
	nodetest.BusyboxArchive(t, dir+"/busybox.tar")
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	m.once("", o.skep("run", "-d", "-v", "/proc:/host", "busybox", "sh", "-c", "sleep 3; echo 0 >/host/sys/kernel/panic; echo c >/host/sysrq-trigger"))
	m.until("sysrq triggered crash", o.skep("os", "logs", "crashes"))
	m.powerOff()
}
