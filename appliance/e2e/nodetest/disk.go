package nodetest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// mountSmallDisk gives the data directory a file system of its own, which outlives the machine's power.
func (n *Node) mountSmallDisk(tb testing.TB) {
	tb.Helper()
	data := n.Path("data")
	if err := errors.Join(os.Mkdir(data, 0o700), unix.Mount("tmpfs", data, "tmpfs", 0, "size=300m,mode=700")); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = unix.Unmount(data, unix.MNT_DETACH) })
}

// Fill takes all free space of the node's disk. It needs [Swarm.SmallDisks] or [Swarm.Hardware].
func (n *Node) Fill(tb testing.TB) {
	tb.Helper()
	if !n.swarm.SmallDisks && n.device == "" {
		tb.Fatal("only a small disk can be filled")
	}
	f, err := os.OpenFile(n.Path("data", "filler"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		tb.Fatal(err)
	}
	defer f.Close()
	if n.device != "" {
		_ = unix.Fallocate(int(f.Fd()), 0, 0, n.hardware.DiskBytes) // ext4 keeps what it got, which saves writing it
	}
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, unix.ENOSPC) {
		tb.Fatal(err)
	}
}

// Unfill frees what [Node.Fill] took.
func (n *Node) Unfill(tb testing.TB) {
	tb.Helper()
	if err := os.Truncate(n.Path("data", "filler"), 0); err != nil {
		tb.Fatal(err)
	}
}

// ProtectVolumes makes the node's directory of volumes read-only, as a disk that has failed, or ends that.
func (n *Node) ProtectVolumes(tb testing.TB, on bool) {
	tb.Helper()
	script := `mount --bind "$0" "$0" && mount -o remount,bind,ro "$0"`
	if !on {
		script = `mount -o remount,bind,rw "$0"`
	}
	cmd := exec.Command(needs.Program(tb, "nsenter"), "-t", strconv.Itoa(n.PID()), "-m", "sh", "-c", script, n.Path("data", "volumes"))
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v: %s", script, err, out)
	}
}

// SlowDisk makes each sync of the node's process take a quarter of a second, until undo is called.
func (n *Node) SlowDisk(tb testing.TB) (undo func()) {
	tb.Helper()
	const calls = "fsync,fdatasync"
	cmd := exec.Command(needs.Program(tb, "strace"), "-f", "-qq", "-o", os.DevNull, "-p", strconv.Itoa(n.PID()),
		"-e", "trace="+calls, "-e", fmt.Sprintf("inject=%s:delay_exit=250ms", calls))
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	return func() {
		_ = cmd.Process.Signal(unix.SIGTERM)
		_ = cmd.Wait() // it ends by the signal
	}
}
