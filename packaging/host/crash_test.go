package host_test

import (
	"bufio"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// TestUnit_StartsACrashedNodeAgain checks that a crash does not end with the status
// for which systemd leaves the service stopped. SIGQUIT ends a Go program as a panic does.
func TestUnit_StartsACrashedNodeAgain(t *testing.T) {
	unit, err := os.ReadFile("skep.service")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), nodetest.Binary(t), "hello", "--listen", "127.0.0.1:0")
	for _, m := range regexp.MustCompile(`(?m)^Environment=(.*)$`).FindAllStringSubmatch(string(unit), -1) {
		cmd.Env = append(cmd.Environ(), m[1])
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = cmd.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	crashed := false
	for s := bufio.NewScanner(out); s.Scan(); {
		if strings.Contains(s.Text(), "127.0.0.1:") { // it runs
			_ = cmd.Process.Signal(syscall.SIGQUIT)
		}
		crashed = crashed || strings.HasPrefix(s.Text(), "SIGQUIT")
	}
	_ = cmd.Wait()
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); !crashed || !status.Signaled() {
		t.Errorf("it crashed: %v; it ended with %v, want a signal", crashed, cmd.ProcessState)
	}
}
