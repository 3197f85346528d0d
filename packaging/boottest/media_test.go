package boottest_test

import (
	"fmt"
	"slices"
	"testing"
)

// TestISO_InstallsFromLateMedia follows the page on bare metal. The medium is gone when the kernel
// starts, and comes back only after the first process has begun to look for it. The disk comes later still.
func TestISO_InstallsFromLateMedia(t *testing.T) {
	needsVM(t)
	t.Parallel()
	for _, c := range []struct {
		name, medium, disk, device, content string
		firmware                            firmware
		hardware                            []string
	}{
		{
			name: "stick", medium: "scsi-hd,removable=on", disk: "/dev/nvme0n1", firmware: firmwares[0],
			hardware: []string{"-device", "nvme,serial=skep,drive=d,bootindex=1"},
		},
		{
			name: "CD", medium: "scsi-cd", disk: "drive-scsi0", firmware: firmwares[1],
			hardware: []string{"-device", "virtio-scsi-pci,id=scsi"},
			device:   `{"driver":"scsi-hd","bus":"scsi.0","drive":"d","device_id":"drive-scsi0","bootindex":1}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, api := t.TempDir(), port(t)
			o := newOperator(t, api)
			file := o.save(fmt.Sprintf("hostname: metal1\nswarm: {init: }\ninstall: {disk: %s}\n", c.disk))
			tool(t, dir, o.binary, "image", "write", imageFile(t, ".iso"), "medium.iso", "--config", file)
			tool(t, dir, "truncate", "-s", "1G", "disk")
			m := start(t, dir, c.name, slices.Concat(c.firmware.arguments(t), userNetwork(api), []string{
				"-drive", "if=none,id=d,format=raw,file=" + dir + "/disk", "-drive", "if=none,id=m,format=raw,readonly=on,file=" + dir + "/medium.iso",
				"-device", "qemu-xhci", "-device", "usb-bot,id=usb", "-device", c.medium + ",bus=usb.0,drive=m,bootindex=0",
			}, c.hardware)...)
			const attach = `{"execute":"qom-set","arguments":{"path":"usb","property":"attached","value":%v}}`
			m.until("Linux version", m.console)
			m.command(fmt.Sprintf(attach, false))
			m.until(`MARK \S+ configuration`, m.console)
			m.command(fmt.Sprintf(attach, true))
			if c.device != "" {
				m.starts(1)
				m.command(`{"execute":"device_add","arguments":` + c.device + "}")
			}
			m.until("skep.slot=A", m.console)
			m.until("metal1 +Ready +Active +Leader", o.skep("node", "ls"))
			m.once("gpt +system", o.skep("os", "disks"))
			m.well(o.skep("status"))
			m.powerOff()
		})
	}
}

// TestImage_RunsOnARM64 needs the binary of make build ARCH=arm64.
func TestImage_RunsOnARM64(t *testing.T) {
	needsVM(t)
	t.Parallel()
	const aavmf = "/usr/share/AAVMF/"
	dir, api, web := t.TempDir(), port(t), port(t)
	runBuilder(t, "image", "test", dir, "-arch", "arm64", "-binary", "bin/arm64/skep")
	o := newOperator(t, api)
	tool(t, dir, o.binary, "image", "write", "skep-test-arm64.img.zst", "disk.qcow2", "--size", "1G", "--config", o.nodeFile())
	uefi := firmware{variables: aavmf + "AAVMF_VARS.fd", args: []string{"-drive", "if=pflash,format=raw,readonly=on,file=" + aavmf + "AAVMF_CODE.fd"}}
	m := startOn(t, arm64, dir, "arm64", append(uefi.arguments(t),
		"-drive", "if=virtio,format=qcow2,file="+dir+"/disk.qcow2",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080", api, web),
		"-device", "virtio-net-pci,netdev=u,romfile=")...)
	m.until("vm1 +Ready +Active +Leader", o.skep("node", "ls"))
	m.once("aarch64", o.skep("info", "--format", "{{.Architecture}}"))
	m.once("", o.skep("service", "create", "-d", "--name", "web", "-p", "8080:80", "skep/hello"))
	m.until("hostname: ", page(web))
	m.once("", o.skep("os", "reboot"))
	m.starts(2)
	m.until("hostname: ", page(web))
	m.well(o.skep("status"))
	m.powerOff()
}
