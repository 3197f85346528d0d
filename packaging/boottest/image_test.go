package boottest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// vm turns on what takes minutes of a processor.
var vm = flag.Bool("vm", false, "also boot the OS image, under BIOS, UEFI and Secure Boot")

// image is for one that is there already.
var image = flag.String("image", "", "the .img.zst to boot; without it, one is built")

// needsVM ends a test that takes minutes, unless it was asked for.
func needsVM(t *testing.T) {
	t.Helper()
	if !*vm {
		needs.Missing(t, "takes minutes: make test-image runs it, and so does -args -vm")
	}
}

// smallIfShort returns the builder's option for the kernel that boots faster, with -short.
func smallIfShort() []string {
	if testing.Short() {
		return []string{"-cloud"}
	}
	return nil
}

// bootTime is how long a machine may take for anything. A busy one is slow.
const bootTime = 10 * time.Minute

const ovmf = "/usr/share/OVMF/"

// firmware is what a machine starts with, and the file of its variables.
type firmware struct {
	name, variables string
	args            []string
}

// arguments are QEMU's, with variables of this machine's own.
func (f firmware) arguments(tb testing.TB) []string {
	tb.Helper()
	if f.variables == "" {
		return f.args
	}
	own := tb.TempDir() + "/variables"
	tool(tb, "", "cp", f.variables, own)
	return append(slices.Clone(f.args), "-drive", "if=pflash,format=raw,file="+own)
}

var firmwares = []firmware{
	{"BIOS", "", nil},
	{"UEFI", ovmf + "OVMF_VARS_4M.fd", []string{
		"-drive", "if=pflash,format=raw,readonly=on,file=" + ovmf + "OVMF_CODE_4M.fd",
	}},
	// With Microsoft's keys, as machines are sold.
	{"SecureBoot", ovmf + "OVMF_VARS_4M.ms.fd", []string{
		"-global", "driver=cfi.pflash01,property=secure,value=on",
		"-drive", "if=pflash,format=raw,readonly=on,file=" + ovmf + "OVMF_CODE_4M.secboot.fd",
	}},
}

// TestImage_RunsAServiceUnderEachFirmware does what a newcomer does: it edits the node
// file on the image, starts the machine, runs a service, and restarts the machine, which
// has a larger disk then.
func TestImage_RunsAServiceUnderEachFirmware(t *testing.T) {
	needsVM(t)
	t.Parallel()
	disk := imageDisk(t) // also with -short: the full image must fit the smallest machine
	api, web := port(t), port(t)
	o := newOperator(t, api)
	o.writeNodeFile(disk + "@@1M")
	for _, f := range firmwares {
		t.Run(f.name, func(t *testing.T) {
			dir := t.TempDir()
			args := append(slices.Concat(f.arguments(t), ownDisk(t, dir, disk)),
				"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080", api, web),
				"-device", "virtio-net-pci,netdev=u,romfile=")
			m := start(t, dir, "first", args...)
			m.until("Ready +Active +Leader", o.skep("node", "ls"))
			m.until("skep.esp=[0-9a-f-]{36} ", o.skep("os", "logs", "kernel"))
			m.once("", o.skep("service", "create", "-d", "--name", "web", "-p", "8080:80", "skep/hello"))
			m.until("hostname: ", page(web))
			node := m.until("", o.skep("node", "ls", "-q"))
			m.powerOff()
			if testing.Short() && f.name != "BIOS" {
				return
			}

			tool(t, "", "qemu-img", "resize", "-q", dir+"/disk", "3G")
			m = start(t, dir, "second", args...)
			m.until("hostname: ", page(web))
			if again := m.until("", o.skep("node", "ls", "-q")); again != node {
				t.Errorf("the node is %s after a restart; it was %s", again, node)
			}
			m.powerOff()
			checkDisk(t, dir)
		})
	}
}

// checkDisk looks at what the machine made of its disk.
func checkDisk(t *testing.T, dir string) {
	t.Helper()
	tool(t, "", "qemu-img", "convert", "-O", "raw", dir+"/disk", dir+"/raw")
	if out := tool(t, "", "sgdisk", "-v", dir+"/raw"); !strings.Contains(out, "No problems found") {
		t.Error(out)
	}
	// The data partition begins behind the image's three, and has the disk's end.
	tool(t, "", "e2fsck", "-fn", fmt.Sprintf("%s/raw?offset=%d", dir, 274<<20))
	out := tool(t, "", "dumpe2fs", "-h", fmt.Sprintf("%s/raw?offset=%d", dir, 274<<20))
	if !strings.Contains(out, fmt.Sprint("Block count:              ", (3<<30-274<<20)/4096-5)) {
		t.Errorf("the data partition did not grow to the disk's end:\n%s", out)
	}
}

// ownDisk makes a machine's copy of a disk in dir, and returns QEMU's arguments for it.
func ownDisk(tb testing.TB, dir, disk string) []string {
	tb.Helper()
	tool(tb, "", "qemu-img", "create", "-q", "-f", "qcow2", "-b", disk, "-F", "raw", dir+"/disk", "1G")
	return []string{"-drive", "if=none,id=d,format=qcow2,file=" + dir + "/disk", "-device", "virtio-blk-pci,drive=d"}
}

func tool(tb testing.TB, dir, name string, args ...string) string {
	tb.Helper()
	c := exec.CommandContext(tb.Context(), name, args...)
	c.Dir = dir
	out, err := c.CombinedOutput()
	if err != nil {
		tb.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// port returns a free one of this machine.
func port(tb testing.TB) int {
	tb.Helper()
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// operator has a certificate and a context for the machines.
type operator struct {
	t                  testing.TB
	binary, dir, lines string
}

func newOperator(tb testing.TB, api int) operator {
	tb.Helper()
	o := operator{t: tb, binary: nodetest.Binary(tb), dir: tb.TempDir()}
	c := exec.CommandContext(tb.Context(), o.binary, "--config", o.dir, "credentials", "image", "--host", fmt.Sprint("127.0.0.1:", api))
	c.Stderr = tb.Output()
	out, err := c.Output()
	if err != nil {
		tb.Fatal(err)
	}
	// QEMU forwards the port to the usual one.
	o.lines = strings.ReplaceAll(string(out), fmt.Sprint(":", api), ":2376")
	return o
}

// nodeFile writes one as Notepad saves it, and returns its path.
func (o operator) nodeFile() string {
	o.t.Helper()
	return o.save("hostname: vm1\nswarm:\n  advertise: eth0\n  init: {}\n")
}

func (o operator) save(text string) string {
	o.t.Helper()
	text = "\ufeff" + text + o.lines
	name := filepath.Join(o.dir, "swarm.yaml")
	if err := os.WriteFile(name, []byte(strings.ReplaceAll(text, "\n", "\r\n")), 0o600); err != nil {
		o.t.Fatal(err)
	}
	return name
}

// writeNodeFile edits the node file in a FAT file system.
func (o operator) writeNodeFile(fat string) {
	o.t.Helper()
	tool(o.t, "", "mcopy", "-o", "-i", fat, o.nodeFile(), "::/swarm.yaml")
}

// skep returns a command on the machine, over its network.
func (o operator) skep(args ...string) func(ctx context.Context) (string, error) {
	return o.typing("", args...)
}

// typing returns such a command with its standard input.
func (o operator) typing(input string, args ...string) func(ctx context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		c := exec.CommandContext(ctx, o.binary, append([]string{"--config", o.dir, "--context", "image"}, args...)...)
		c.Stdin = strings.NewReader(input)
		out, err := c.CombinedOutput()
		return string(out), err
	}
}

// failing returns a command that has to fail.
func failing(do func(context.Context) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		out, err := do(ctx)
		if err == nil {
			return out, errors.New("it did not fail")
		}
		return out, ctx.Err()
	}
}

// everyKind returns a command of everykind.sh on the machine.
func (o operator) everyKind(what string) func(ctx context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		out, err := exec.CommandContext(ctx, "sh", "../../appliance/e2e/nodetest/everykind.sh", what, o.binary, "--config", o.dir, "--context", "image").CombinedOutput()
		return string(out), err
	}
}

func page(port int) func(ctx context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", port), nil)
		if err != nil {
			return "", err
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return "", err
		}
		defer answer.Body.Close()
		b, err := io.ReadAll(answer.Body)
		return string(b), err
	}
}

// TestImage_IsTheSameEachTime builds twice, with the smaller kernel.
func TestImage_IsTheSameEachTime(t *testing.T) {
	needsVM(t)
	t.Setenv("SKEP_BINARY", nodetest.Binary(t)) // one for both
	var sums [2][]byte
	for i := range sums {
		dir := t.TempDir()
		runBuilder(t, "image", "test", dir, "-cloud", "-level", "1")
		var err error
		if sums[i], err = os.ReadFile(dir + "/SHA256SUMS"); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(sums[0], sums[1]) || bytes.Count(sums[0], []byte("\n")) != 5 {
		t.Errorf("two builds differ:\n%s\n%s", sums[0], sums[1])
	}
}

// TestISO_RunsFromMemory starts the ISO as a CD and as a stick. There is no node file but
// the hypervisor's.
func TestISO_RunsFromMemory(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir := built(t, "image", "test", "-cloud")
	api := port(t)
	o := newOperator(t, api)
	o.nodeFile()
	for _, f := range firmwares[:2] {
		t.Run(f.name, func(t *testing.T) {
			drive := "media=cdrom,if=none,id=d,format=raw,readonly=on,file=" + dir + "/skep-test-amd64.iso"
			device := "ide-cd,drive=d"
			if f.name == "UEFI" {
				drive, device = strings.Replace(drive, "media=cdrom,", "", 1), "virtio-blk-pci,drive=d"
			}
			m := start(t, t.TempDir(), "only", append(f.arguments(t),
				"-drive", drive, "-device", device, "-fw_cfg", "name=opt/skep/swarm.yaml,file="+o.dir+"/swarm.yaml",
				"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api),
				"-device", "virtio-net-pci,netdev=u,romfile=")...)
			m.until("Ready +Active +Leader", o.skep("node", "ls"))
			m.powerOff()
		})
	}
}
