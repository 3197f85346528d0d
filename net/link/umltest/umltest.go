// SPDX-License-Identifier: Apache-2.0

// Package umltest runs tests of a package in user-mode Linux: a kernel that is an ordinary process. It has features
// that the machine's own kernel may be missing: IPVS, ESP, and modules that can be loaded.
//
// The package's TestMain calls [Main]. A test calls [Run] with a pattern of test
// names. Run boots linux.uml (of Debian's package user-mode-linux) with the same test
// binary as its init process, which runs the tests that match. They begin with:
//
//	if !umltest.Inside() {
//		t.Skip("runs in user-mode Linux: see TestInUML")
//	}
//
// Inside, the root directory is that of the machine, by hostfs. /tmp and /run are in
// memory, and tests may write only there. The whole kernel is the test's, and several
// nodes are namespaces. It has one processor, and neither the nft families ip, inet
// and ip6 nor NAT by nftables.
package umltest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/store/needs"
)

// Environment variables that tell the test binary which of its three roles it has.
const (
	envLaunch = "SKEP_UML_LAUNCH" // set: become linux.uml
	envInside = "SKEP_UML_INSIDE" // set: the init process inside
	envDir    = "SKEP_UML_DIR"
	envModule = "SKEP_UML_MODULES"
)

const (
	program = "linux.uml"
	timeout = 10 * time.Minute
	verdict = "the tests in the machine ended with "
)

// Inside reports whether this process is in user-mode Linux.
func Inside() bool { return os.Getenv(envInside) != "" }

// Main is for TestMain. Outside it calls run, and inside it runs the tests and powers
// off.
func Main(m *testing.M, run func(*testing.M)) {
	switch {
	case os.Getenv(envLaunch) != "":
		launch()
	case Inside():
		inside(m)
	default:
		run(m)
	}
}

// Run runs the tests whose names match the pattern (of go test -run) inside, with
// these kernel modules loaded. It fails if one of them fails.
func Run(t *testing.T, pattern string, modules ...string) {
	t.Helper()
	needs.NoRace(t, "user-mode Linux has no room for the detector's memory")
	needs.Long(t)
	needs.Program(t, program)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, self,
		"mem=1G", "rootfstype=hostfs", "rootflags=/", "rw", "quiet", "con=null", "con0=fd:0,fd:1", "uml_dir="+t.TempDir(),
		"init="+self, "GODEBUG=cpu.all=off", envInside+"=1", envDir+"="+dir, envModule+"="+strings.Join(modules, ","), needs.Setting(),
		"--", "-test.v", "-test.run="+pattern, "-test.timeout="+timeout.String())
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.Env = append(os.Environ(), envLaunch+"=1", "TMPDIR="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	// Its processes are a group, which is killed as a whole.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err = cmd.Run()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	Judge(t, fmt.Sprintf("user-mode Linux (%v)", err), strings.ReplaceAll(out.String(), "\r", ""))
}

// Judge fails the test unless the machine's output ends as [PowerOff] with 0, and at
// least one test has passed.
func Judge(t *testing.T, machine, text string) {
	t.Helper()
	if passed := strings.Count(text, "--- PASS: "); !strings.Contains(text, verdict+"0\n") || passed == 0 {
		t.Fatalf("in %s, %d tests passed:\n%s", machine, passed, text)
	}
	t.Log(report(text))
}

// report returns the output without the kernel's messages.
func report(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if regexp.MustCompile(`^\s*(=== RUN|---|\w+_test\.go:)`).MatchString(line) {
			b.WriteString(line)
		}
	}
	return b.String()
}
