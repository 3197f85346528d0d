package boottest_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// startTPM starts a TPM with its state in a directory, and returns QEMU's arguments for it. It ends
// when that QEMU does.
func startTPM(tb testing.TB, state string) []string {
	tb.Helper()
	socket := tb.TempDir() + "/tpm"
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		tb.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	defer l.Close()
	f, err := l.File()
	if err != nil {
		tb.Fatal(err)
	}
	defer f.Close()
	c := exec.CommandContext(tb.Context(), "swtpm", "socket", "--tpm2", "--tpmstate", "dir="+state, "--ctrl", "type=unixio,fd=3", "--terminate")
	c.ExtraFiles, c.Stderr = []*os.File{f}, tb.Output()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err = c.Start(); err != nil {
		tb.Fatalf("install swtpm: %v", err)
	}
	tb.Cleanup(func() { _ = c.Wait() })
	return []string{"-chardev", "socket,id=tpm,path=" + socket, "-tpmdev", "emulator,id=tpm,chardev=tpm", "-device", "tpm-tis,tpmdev=tpm"}
}

// opensWithCryptsetup checks that cryptsetup takes a key for the data partition of a qcow2.
func opensWithCryptsetup(tb testing.TB, disk, key string) {
	tb.Helper()
	dir := tb.TempDir()
	// The partition begins behind the image's three, with 16 MiB of headers and keys.
	tool(tb, dir, "qemu-img", "dd", "-f", "qcow2", "-O", "raw", "bs=1M", "skip=274", "count=292", "if="+disk, "of=partition")
	c := exec.CommandContext(tb.Context(), "cryptsetup", "open", "--test-passphrase", dir+"/partition")
	c.Stdin = strings.NewReader(key + "\n")
	if out, err := c.CombinedOutput(); err != nil {
		tb.Errorf("cryptsetup: %v\n%s", err, out)
	}
}

// guestAgent returns QEMU's arguments for the port of the guest agent, as Proxmox has it.
func guestAgent(socket string) []string {
	return []string{
		"-chardev", "socket,id=agent,server=on,wait=off,path=" + socket,
		"-device", "virtio-serial", "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0",
	}
}

func askAgent(socket, command string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		c, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return "", err
		}
		defer c.Close()
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		if _, err = fmt.Fprintf(c, "{\"execute\":%q}\n", command); err != nil {
			return "", err
		}
		return bufio.NewReader(c).ReadString('\n')
	}
}
