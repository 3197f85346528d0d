package boottest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"
)

// bootedMachine is QEMU with what it was given to boot.
type bootedMachine struct {
	t         testing.TB
	name, log string
	control   string // the socket for QEMU's own commands
	cmd       *exec.Cmd
	began     time.Time
	ended     chan error
}

// emulator is QEMU for one architecture.
type emulator struct {
	program string
	// board has the arguments for the board and the processor.
	board []string
	// files are open in QEMU, from descriptor 3 on.
	files []*os.File
}

var (
	// QEMU 7.2 does cmpxchg16b wrong, which the kernel uses if it is there.
	amd64 = emulator{program: "qemu-system-x86_64", board: []string{"-machine", "q35,smm=on", "-cpu", "max,-cx16"}}
	arm64 = emulator{program: "qemu-system-aarch64", board: []string{"-machine", "virt", "-cpu", "cortex-a72"}}
)

// start starts a machine with one processor and the least memory that is promised.
func start(tb testing.TB, dir, name string, args ...string) *bootedMachine {
	tb.Helper()
	return startOn(tb, amd64, dir, name, args...)
}

// startPlugged is [start] with one card, at a port of a switch.
func startPlugged(tb testing.TB, tap *os.File, mac, dir, name string, args ...string) *bootedMachine {
	tb.Helper()
	card := []string{"-netdev", "tap,id=t,fd=3", "-device", "virtio-net-pci,netdev=t,romfile=,mac=" + mac}
	// These machines move much data. QEMU emulates the instructions for hashes and ciphers far more
	// slowly than the code that does without them.
	plain := []string{"-machine", "q35", "-cpu", "qemu64,-cx16"}
	return startOn(tb, emulator{program: amd64.program, board: plain, files: []*os.File{tap}}, dir, name, append(card, args...)...)
}

// startOn is [start] for any architecture.
func startOn(tb testing.TB, qemu emulator, dir, name string, args ...string) *bootedMachine {
	tb.Helper()
	m := &bootedMachine{t: tb, name: name, log: dir + "/" + name + ".log", control: dir + "/" + name, began: time.Now(), ended: make(chan error, 1)}
	ctx, cancel := context.WithCancel(tb.Context())
	m.cmd = exec.CommandContext(ctx, qemu.program, slices.Concat(qemu.board, []string{
		"-accel", "tcg,thread=multi", "-smp", "1", "-m", "384",
		"-nodefaults", "-display", "none", "-serial", "file:" + m.log, "-device", "virtio-rng-pci",
		"-qmp", "unix:" + m.control + ",server=on,wait=off",
	}, args)...)
	m.cmd.Stderr = tb.Output()
	m.cmd.ExtraFiles = qemu.files
	if err := m.cmd.Start(); err != nil {
		tb.Fatalf("make test-image installs QEMU and its firmware: %v", err)
	}
	go func() { m.ended <- m.cmd.Wait() }() // ends with the test at the latest
	tb.Cleanup(func() {
		cancel()
		if tb.Failed() {
			log, _ := os.ReadFile(m.log)
			tb.Logf("%s start:\n%s", m.name, log)
		}
	})
	return m
}

// userNetwork returns QEMU's arguments for a network that has only the operator, at a port of this machine.
func userNetwork(api int) []string {
	return []string{"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile="}
}

// console returns what the machine has written to its serial port.
func (m *bootedMachine) console(context.Context) (string, error) {
	log, err := os.ReadFile(m.log)
	return string(log), err
}

// until repeats something until it succeeds and its result matches a pattern.
func (m *bootedMachine) until(pattern string, do func(context.Context) (string, error)) string {
	m.t.Helper()
	want := regexp.MustCompile(pattern)
	late := time.After(bootTime)
	// A try may hang in a machine that restarts. On a slow machine it may just take long.
	for patience := 20 * time.Second; ; {
		ctx, cancel := context.WithTimeout(m.t.Context(), patience)
		began := time.Now()
		got, err := do(ctx)
		// The node answers before all else, so questions without a rest hold its containers up.
		rest := min(max(3*time.Since(began), time.Second/2), 10*time.Second)
		if ctx.Err() != nil {
			patience *= 2
		}
		cancel()
		if err == nil && want.MatchString(got) {
			m.t.Logf("%s start: %q after %v", m.name, pattern, time.Since(m.began).Round(time.Second/10))
			return got
		}
		select {
		case end := <-m.ended:
			m.t.Fatalf("the machine ended: %v", end)
		case <-late:
			m.t.Fatalf("want %q; got %q, %v", pattern, got, err)
		case <-time.After(rest):
		}
	}
}

// once does something that must succeed at the first try, and may take long.
func (m *bootedMachine) once(pattern string, do func(context.Context) (string, error)) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), 3*bootTime)
	defer cancel()
	got, err := do(ctx)
	if err != nil || !regexp.MustCompile(pattern).MatchString(got) {
		m.t.Fatalf("want %q; got %q, %v", pattern, got, err)
	}
	m.t.Logf("%s start: %q after %v", m.name, pattern, time.Since(m.began).Round(time.Second/10))
}

// command sends a command to QEMU, and waits until it is carried out.
func (m *bootedMachine) command(text string) {
	m.t.Helper()
	c, err := new(net.Dialer).DialContext(m.t.Context(), "unix", m.control)
	if err != nil {
		m.t.Fatal(err)
	}
	defer c.Close()
	if _, err := fmt.Fprint(c, `{"execute":"qmp_capabilities"}`+text); err != nil {
		m.t.Fatal(err)
	}
	for d, replies := json.NewDecoder(c), 0; replies < 2; {
		var reply struct{ Return, Error json.RawMessage }
		if err := d.Decode(&reply); err != nil || reply.Error != nil {
			m.t.Fatalf("%s: %s, %v", text, reply.Error, err)
		}
		if reply.Return != nil {
			replies++
		}
	}
}

// cutPower ends the machine at once.
func (m *bootedMachine) cutPower() {
	m.t.Helper()
	if err := m.cmd.Process.Kill(); err != nil {
		m.t.Fatal(err)
	}
	if err := <-m.ended; err == nil {
		m.t.Error("the machine ended by itself")
	}
}

// powerOff presses the button, and waits until the machine has ended by itself.
func (m *bootedMachine) powerOff() {
	m.t.Helper()
	m.command(`{"execute":"system_powerdown"}`)
	m.awaitEnd()
}

// awaitEnd waits until the machine has ended by itself.
func (m *bootedMachine) awaitEnd() {
	m.t.Helper()
	var err error
	select {
	case err = <-m.ended:
	case <-time.After(bootTime):
		err = errors.New("it still runs")
	}
	if err != nil {
		m.t.Fatalf("power off: %v", err)
	}
	m.t.Logf("%s start: %v of a processor", m.name, m.cmd.ProcessState.SystemTime()+m.cmd.ProcessState.UserTime())
}
