package boottest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"skep/admin/osimage/gpt"
	"skep/appliance/e2e/nodetest"
	"skep/net/kernel"
	"skep/net/link/vmtest"
)

// TestFirstProcess_RunsANode boots a machine in which Skep is the first process, with a
// disk that was just flashed. What is looked at inside is in testdata/image.
func TestFirstProcess_RunsANode(t *testing.T) {
	needsVM(t)
	k := vmtest.FindKernel(t)
	disk := flashed(t)
	log := vmtest.BootWith(t, k, firstProcessInitrd(t, k), []string{
		"-drive", "if=none,id=d,format=raw,file=" + disk, "-device", "virtio-blk-pci,drive=d",
		// Nothing leaves this machine.
		"-netdev", "user,id=u,restrict=on", "-device", "virtio-net-pci,netdev=u,romfile=",
		"-device", "virtio-rng-pci",
	}, "printk.devkmsg=on")
	for _, step := range []string{"start", "files", "container", "restart"} {
		if !strings.Contains(log, "BOOTTEST "+step+": ok") {
			t.Errorf("%s did not pass", step)
		}
	}
	checkData(t, disk)
	if t.Failed() || testing.Verbose() {
		t.Log(log)
	}
}

// firstProcessInitrd is the OS image's file system, with a first process that leaves
// the test behind.
func firstProcessInitrd(t *testing.T, k vmtest.Kernel) string {
	t.Helper()
	self := filepath.Join(t.TempDir(), "init")
	command(t, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", self, "./testdata/image")
	i := vmtest.NewInitrd(t)
	for _, dir := range []string{"dev", "etc", "proc", "run", "sys", "tmp", "var"} {
		i.Dir(dir)
	}
	i.Copy("init", self)
	i.Copy("bin/skep", nodetest.Binary(t))
	i.Link("bin/docker", "skep")
	i.Link("sbin/modprobe", "/bin/skep")
	i.Modules(k, append(
		kernel.Modules(), "overlay", "loop", "ext4", "vfat", "nls_cp437", "nls_ascii", "nls_iso8859_1", "nls_utf8",
		"virtio_pci", "virtio_blk", "virtio_net", "virtio_rng", "evdev", "button", "vsock", "vsock_loopback",
		"vmw_vsock_virtio_transport", "qemu_fw_cfg")...)
	i.Copy(".complete", os.DevNull)
	return i.Finish()
}

// flashed makes a disk that has a node file, as Notepad saves it, and room for data.
func flashed(t *testing.T) string {
	t.Helper()
	const size, configSize = 1 << 30, 16 << 20
	dir := t.TempDir()
	disk := filepath.Join(dir, "disk")
	f, err := os.Create(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	table, err := gpt.New(gpt.NamedGUID("disk"), size, 512)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := table.Add(gpt.Partition{Type: gpt.BasicData, Name: "SWARM-CONFIG"}, configSize); err != nil {
		t.Fatal(err)
	}
	if err := table.Write(f); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	t.Setenv("MTOOLS_SKIP_CHECK", "1")
	command(t, "mkfs.vfat", "-F", "12", "-n", "SWARM", "-h", "2048", "--offset", "2048", disk, "16384")
	command(t, "mcopy", "-i", disk+"@@1M", write("node", "\ufeffhostname: mgr1\r\nswarm:\r\n  init: {}\r\n"), "::/swarm.yaml.txt")
	command(t, "mmd", "-i", disk+"@@1M", "::/keys")
	command(t, "mcopy", "-i", disk+"@@1M", write("token", "secret"), "::/keys/token")
	return disk
}

// checkData checks the partition table and the file system that the machine made.
func checkData(t *testing.T, disk string) {
	t.Helper()
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	table, err := gpt.Read(f, 1<<30, 512)
	if err != nil {
		t.Fatal(err)
	}
	data := table.Find("SWARM-DATA")
	if data == nil || table.Disk == gpt.NamedGUID("disk") {
		t.Fatalf("the disk has no data partition, or no identity of its own: %+v", table)
	}
	start, length := table.Extent(*data)
	part := filepath.Join(t.TempDir(), "data")
	command(t, "dd", "if="+disk, "of="+part, "bs=1M", "iflag=skip_bytes,count_bytes", "skip="+strconv.FormatInt(start, 10), "count="+strconv.FormatInt(length, 10), "conv=sparse", "status=none")
	out := command(t, "e2fsck", "-fn", part)
	if !strings.Contains(out, "SWARMDATA: ") || strings.Contains(out, "recovering journal") {
		t.Errorf("the file system was not left clean:\n%s", out)
	}
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	if name == "go" {
		c.Env = append(os.Environ(), "CGO_ENABLED=0")
	}
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", c, err, out)
	}
	return string(out)
}
