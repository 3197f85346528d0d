package boottest_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// update makes a signed update of a kernel and an initramfs.
func (o operator) update(name string, files ...string) string {
	o.t.Helper()
	path := o.dir + "/" + name + ".update"
	tool(o.t, o.dir, o.binary, append([]string{"os", "sign", "--key", "key", "--version", name, "-o", path}, files...)...)
	return path
}

// nextUpdate makes a signed update to the version "next", with the smaller kernel.
func (o operator) nextUpdate() string {
	o.t.Helper()
	dir := built(o.t, "initramfs", "next", "-cloud")
	return o.update("next", dir+"/vmlinuz", dir+"/initrd.zst")
}

// TestImage_KeepsWhatIsHealthyAndStartsAfterAnyPowerCut updates one machine: to what
// cannot start, which it gives up, and to what can, with its power cut at each stage.
// It keeps objects of every kind.
func TestImage_KeepsWhatIsHealthyAndStartsAfterAnyPowerCut(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	disk, files := testDisk(t, smallIfShort()...), built(t, "initramfs", "next", smallIfShort()...)
	o := newOperator(t, api)
	o.lines += tool(t, o.dir, o.binary, "os", "key", "key")
	o.writeNodeFile(disk + "@@1M")

	kernel, initramfs := files+"/vmlinuz", files+"/initrd.zst"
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
		"-m", roomy, "-drive", "if=none,id=d,format=qcow2,file=" + dir + "/disk", "-device", "virtio-blk-pci,drive=d",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=",
	}
	m := start(t, dir, "updates", args...)
	m.until("A +test +runs\n", o.skep("os", "status"))
	keepsAll := o.makeEveryKind(m)
	broken := map[string][2]string{"nokernel": {o.dir + "/text", initramfs}, "truncated": {kernel, o.dir + "/part"}}
	cuts := []cut{
		{"Verified", time.Second},             // while the slot is written
		{"", 3 * time.Second},                 // while the update is sent
		{"Wrote the update", 3 * time.Second}, // while the machine shuts down
		{"Restarting with", 20 * time.Second}, // up to the middle of the next start
	}
	if testing.Short() {
		delete(broken, "truncated")
		cuts = cuts[:1]
	}
	for name, parts := range broken {
		m.once("Restarting with "+name, o.skep("os", "update", "--detach", o.update(name, parts[0], parts[1])))
		m.until("A +test +runs\n(.*\n)*\nThe update to "+name+" failed", o.skep("os", "status"))
	}
	keepsAll(m, "an update that failed")
	good := o.update("next", kernel, initramfs)
	for n, c := range cuts {
		m.until("runs\n", o.skep("os", "status")) // a system on trial takes no update
		o.interrupt(m, good, c)
		m = start(t, dir, fmt.Sprint("cut", n), args...)
		keepsAll(m, "a power cut in an update")
	}
	ended := "runs\n"
	if testing.Short() {
		ended = "runs" // a trial takes a minute
	}
	if s := m.until(ended, o.skep("os", "status")); strings.Contains(s, "next failed") {
		t.Errorf("after power cuts:\n%s", s)
	}
	m.powerOff()
}

// cut is a random moment of an update: within some time after the command has printed a text.
type cut struct {
	after  string
	within time.Duration
}

// interrupt begins an update and cuts the machine's power.
func (o operator) interrupt(m *bootedMachine, update string, c cut) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), bootTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, o.binary, "--config", o.dir, "--context", "image", "os", "update", "--detach", update)
	out, err := cmd.StdoutPipe()
	if err != nil {
		o.t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err = cmd.Start(); err != nil {
		o.t.Fatal(err)
	}
	said := ""
	for lines := bufio.NewScanner(out); !strings.Contains(said, c.after); said += lines.Text() + "\n" {
		if !lines.Scan() {
			o.t.Fatalf("the update ended before it said %q: %v\n%s", c.after, cmd.Wait(), said)
		}
	}
	wait := rand.N(c.within)
	<-time.After(wait)
	m.cutPower()
	rest, _ := io.ReadAll(out) // the connection is gone
	o.t.Logf("cut the power %v after %q: %s%s%v", wait, c.after, said, rest, cmd.Wait())
}

// An update cannot change the kernel's arguments, so the full image must start with those of a release.
// Of the ways to start from a disk, Secure Boot leaves it the least memory.
func TestImage_ComesFromAReleaseOnTheSmallestMachine(t *testing.T) {
	needsVM(t)
	t.Parallel()
	smallUpdate(t, firmwares[2], built(t, "initramfs", "next"), unpack(t, releasedImage(t)))
}

// smallUpdate starts a disk on a machine with 384 MB, and updates it to the system in the directory files.
// It returns the time from the update's beginning until the service answers on the new system.
func smallUpdate(tb testing.TB, f firmware, files, disk string) time.Duration {
	tb.Helper()
	dir, api, web := tb.TempDir(), port(tb), port(tb)
	o := newOperator(tb, api)
	o.lines += tool(tb, o.dir, o.binary, "os", "key", "key")
	o.writeNodeFile(disk + "@@1M")
	update := o.update("next", files+"/vmlinuz", files+"/microcode.cpio", files+"/initrd.zst")
	m := start(tb, dir, "small", append(append(f.arguments(tb), ownDisk(tb, dir, disk)...),
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080", api, web),
		"-device", "virtio-net-pci,netdev=u,romfile=")...)
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("", o.skep("service", "create", "-d", "--name", "web", "-p", "8080:80", "skep/hello"))
	m.until("hostname: ", page(web))
	began := time.Now()
	m.once("Restarting with next", o.skep("os", "update", "--detach", update))
	m.until("B +next +", o.skep("os", "status"))
	m.until("hostname: ", page(web))
	took := time.Since(began)
	m.until("B +next +runs\n", o.skep("os", "status"))
	m.powerOff()
	return took
}
