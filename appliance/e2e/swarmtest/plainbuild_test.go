package swarmtest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

func TestBuildWithoutSeccomp_SaysHowToGetAFullOne(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	needs.Containers(t)
	tags, err := needs.BuildTags()
	if err != nil {
		t.Fatal(err)
	}
	// The other tags stay, or nearly every package would be compiled again.
	tags = strings.Replace(tags, "seccomp,", "", 1)
	binary := filepath.Join(t.TempDir(), "skep")
	if out, err := exec.Command("go", "build", "-tags", tags, "-ldflags=-s -w", "-o", binary, "skep").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	n := nodetest.New(t, binary, "n1", nodetest.File)
	n.Start(t)
	const remedy = "run 'make build'"
	if !strings.Contains(n.Log(), remedy) {
		t.Errorf("the log of the boot does not say %q", remedy)
	}
	skep := n.CLI(t, binary)
	if out, err := skep.Try("status", "--check"); err == nil || !strings.Contains(out, remedy) {
		t.Errorf("status: got %q and %v, want a problem with %q", out, err, remedy)
	}
	skep.LoadBusybox()
	if out, err := skep.Try("run", "--rm", "busybox", "true"); err == nil || !strings.Contains(out, remedy) {
		t.Errorf("run: got %q and %v, want an error with %q", out, err, remedy)
	}
	skep.Run("run", "--rm", "--security-opt", "seccomp=unconfined", "busybox", "true")
}
