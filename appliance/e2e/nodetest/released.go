package nodetest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/store/needs"
)

// PreviousRelease is the commit of the newest release.
const PreviousRelease = "2aa25aa3"

// Released returns the path of the program of a released commit. The first call builds it.
func Released(tb testing.TB, commit string) string {
	tb.Helper()
	needs.Slow(tb)
	if exec.Command("git", "cat-file", "-e", commit).Run() != nil {
		needs.Missing(tb, "the checkout lacks the released commit %s: git fetch --unshallow", commit)
	}
	top, err := needs.Top()
	if err != nil {
		tb.Fatal(err)
	}
	out, err := exec.Command(filepath.Join(top, "packaging", "scripts", "released"), commit).Output()
	if err != nil {
		tb.Fatalf("build %s: %v", commit, err)
	}
	return strings.TrimSpace(string(out))
}

// Upgrade stops the node and starts it again, of the program under test. Its
// containers go on.
func (n *Node) Upgrade(tb testing.TB) {
	tb.Helper()
	n.Stop(tb)
	n.binary = n.swarm.binary
	n.Start(tb)
}

// SetBinary sets the program that the node runs from its next start.
func (n *Node) SetBinary(path string) { n.binary = path }

// SetBinary sets the program under test: that of new machines, and of those that are upgraded.
func (s *Swarm) SetBinary(path string) { s.binary = path }

// RunUntilExit runs a program as the stopped node, and returns the error with which it exits.
// The test fails if the program does not exit by itself.
func (n *Node) RunUntilExit(tb testing.TB, binary string) (err error) {
	tb.Helper()
	n.launch(tb, binary, "boot", "--config", n.Path("swarm.yaml"))
	select {
	case err = <-n.ended:
		n.cmd = nil
	case <-time.After(Timeout):
		tb.Fatalf("%s runs on %s:\n%s", binary, n.Name, n.Log())
	}
	return err
}
