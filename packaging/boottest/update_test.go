package boottest_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"skep/appliance/nodetest"
)

// update makes a signed update of a kernel and an initramfs.
func (o operator) update(name, kernel, initramfs string) string {
	o.t.Helper()
	path := o.dir + "/" + name + ".update"
	tool(o.t, o.dir, o.binary, "os", "sign", "--key", "key", "--version", name, "-o", path, kernel, initramfs)
	return path
}

// nextUpdate makes a signed update to the version "next", with the smaller kernel.
func (o operator) nextUpdate() string {
	o.t.Helper()
	dir := o.t.TempDir()
	tool(o.t, "../..", "go", "run", "./packaging/disk", "initramfs", "-cloud", "-version", "next", "-level", "3", "-binary", o.binary, "-out", dir)
	return o.update("next", dir+"/vmlinuz", dir+"/initrd.zst")
}

// TestImage_KeepsWhatIsHealthyAndStartsAfterAnyPowerCut updates one machine: to what
// cannot start, which it gives up; to what can, which it keeps; and with its power
// cut at random moments.
func TestImage_KeepsWhatIsHealthyAndStartsAfterAnyPowerCut(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	disk := buildImage(t, dir, smallIfShort()...)
	tool(t, "../..", "go", append([]string{
		"run", "./packaging/disk", "initramfs", "-version", "next", "-level", "3", "-binary", nodetest.Binary(t), "-out", dir + "/next",
	}, smallIfShort()...)...)
	o := newOperator(t, api)
	o.lines += tool(t, o.dir, o.binary, "os", "key", "key")
	o.writeNodeFile(disk + "@@1M")

	kernel, initramfs := dir+"/next/vmlinuz", dir+"/next/initrd.zst"
	next, err := os.ReadFile(initramfs)
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{"text": []byte("no kernel"), "part": next[:len(next)*2/3]} {
		if err := os.WriteFile(o.dir+"/"+name, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tool(t, "", "qemu-img", "create", "-q", "-f", "qcow2", "-b", disk, "-F", "raw", dir+"/disk", "1G")
	args := []string{
		"-drive", "if=none,id=d,format=qcow2,file=" + dir + "/disk", "-device", "virtio-blk-pci,drive=d",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=",
	}
	m := start(t, dir, "updates", args...)
	m.until("A +test +runs\n", o.skep("os", "status"))
	broken, cuts := map[string][2]string{"nokernel": {o.dir + "/text", initramfs}, "truncated": {kernel, o.dir + "/part"}}, 4
	if testing.Short() {
		delete(broken, "truncated")
		cuts = 1
	}
	for name, files := range broken {
		m.once("Restarting with "+name, o.skep("os", "update", "--detach", o.update(name, files[0], files[1])))
		m.until("A +test +runs\n(.*\n)*\nThe update to "+name+" failed", o.skep("os", "status"))
	}
	good := o.update("next", kernel, initramfs)
	for n := range cuts {
		m.until("runs\n", o.skep("os", "status"))
		ended := make(chan string, 1)
		go func() { // until the machine is gone
			out, err := o.skep("os", "update", "--detach", good)(t.Context())
			ended <- fmt.Sprint(out, err)
		}()
		// From the first byte that is sent to the middle of the next start.
		wait := time.Duration(rand.IntN(30000)) * time.Millisecond
		<-time.After(wait)
		if err := m.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := <-m.ended; err == nil {
			t.Error("the machine ended by itself")
		}
		t.Logf("cut the power after %v: %s", wait, <-ended)
		m = start(t, dir, fmt.Sprint("cut", n), args...)
		m.until("next +runs\n|test +runs\n", o.skep("os", "status"))
	}
	if s := m.until("runs\n", o.skep("os", "status")); strings.Contains(s, "failed") {
		t.Errorf("after power cuts:\n%s", s)
	}
	m.powerOff()
}
