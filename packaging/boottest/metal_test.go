package boottest_test

import (
	"slices"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// TestISO_StartsItsKernelFromEachMedium tests only the boot loaders.
func TestISO_StartsItsKernelFromEachMedium(t *testing.T) {
	needsVM(t)
	t.Parallel()
	iso := imageFile(t, ".iso", "-cloud")
	for _, f := range []firmware{firmwares[0], firmwares[2]} {
		for _, medium := range []string{"scsi-cd", "scsi-hd"} {
			t.Run(f.name+"-"+medium, func(t *testing.T) {
				m := start(t, t.TempDir(), "m", append(f.arguments(t), "-drive", "if=none,id=m,format=raw,readonly=on,file="+iso,
					"-device", "virtio-scsi-pci", "-device", medium+",drive=m,bootindex=0")...)
				m.until("Command line: .*skep.iso=1", m.console)
				m.cutPower()
			})
		}
	}
}

// TestISO_MakesAHomeServerUnderSecureBoot installs from a stick, on a machine as it is sold. The machine has
// a Btrfs mirror and a USB serial port. In the end it reboots while a container's storage does not answer.
func TestISO_MakesAHomeServerUnderSecureBoot(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	file := o.save("hostname: metal1\nswarm: {init: }\ninstall: {disk: /dev/nvme0n1}\nmodules: [nfsd]\ndisks: [{label: tank, mount: /mnt/tank}]\n")
	tool(t, dir, o.binary, "image", "write", imageFile(t, ".iso"), "stick.iso", "--config", file)
	tool(t, dir, "truncate", "-s", "1G", "system", "dying", "left", "right")
	tool(t, dir, "mkfs.btrfs", "-q", "-L", "tank", "-d", "raid1", "-m", "raid1", "left", "right")
	tool(t, dir, "mkfs.ext4", "-q", "dying")
	args := slices.Concat(firmwares[2].arguments(t), userNetwork(api), []string{
		"-m", roomy, "-device", "qemu-xhci", "-chardev", "null,id=radio", "-device", "usb-serial,chardev=radio,serial=A1,always-plugged=on",
		"-drive", "if=none,id=m,format=raw,readonly=on,file=" + dir + "/stick.iso", "-device", "usb-storage,drive=m",
		"-drive", "if=none,id=d,format=raw,file=" + dir + "/system", "-device", "nvme,serial=skep,drive=d",
	})
	for _, name := range []string{"dying", "left", "right"} {
		args = append(args, "-drive", "if=virtio,format=raw,id="+name+",file="+dir+"/"+name)
	}
	m := start(t, dir, "metal", args...)
	const byEntry = `(?s:.*)starting Boot\w+ "Skep"`
	m.until(byEntry+`(?s:.*)Secure boot enabled`, m.console)
	m.starts(2)
	m.until("metal1 +Ready +Active +Leader", o.skep("node", "ls"))
	m.until("has no time server", o.skep("status"))
	m.well(o.skep("status"))

	nodetest.BusyboxArchive(t, dir+"/busybox.tar")
	m.once("busybox", o.skep("load", "-i", dir+"/busybox.tar"))
	m.once("", o.skep("run", "--rm", "--network", "none", "--user", "1000:20", "--device", "/dev/net/tun",
		"--device", "/dev/serial/by-id/usb-QEMU_QEMU_USB_SERIAL_A1-if00-port0:/dev/radio", "-v", "/mnt/tank:/tank", "busybox",
		"sh", "-ec", ": </dev/net/tun; stty -F /dev/radio; grep nfsd /proc/filesystems; grep '/tank btrfs rw' /proc/mounts"))

	// As with a dead NFS server, the container cannot end, and sync(2) does not return.
	m.once("", o.skep("volume", "create", "-o", "type=ext4", "-o", "device=/dev/vda", "share"))
	m.once("", o.skep("run", "-d", "--name", "app", "--network", "none", "--stop-timeout", "1", "-v", "share:/share", "busybox",
		"sh", "-c", "while date >>/share/log; do echo written; sleep 1; done"))
	m.until("written", o.skep("logs", "app"))
	m.command(`{"execute":"block_set_io_throttle","arguments":{"device":"dying","bps":1,"bps_rd":0,"bps_wr":0,"iops":0,"iops_rd":0,"iops_wr":0}}`)
	m.once("", o.skep("os", "reboot"))
	m.until("flush other file systems: not done(?s:.*)Restarting system", m.console)
	m.command(`{"execute":"block_set_io_throttle","arguments":{"device":"dying","bps":0,"bps_rd":0,"bps_wr":0,"iops":0,"iops_rd":0,"iops_wr":0}}`)
	m.until(byEntry+byEntry, m.console) // although the first boot has changed the partition's GUID
	m.cutPower()
}
