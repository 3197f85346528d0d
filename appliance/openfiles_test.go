package appliance

import (
	"os"
	"os/exec"
	"testing"
)

// Go notes the limit when a process starts, so the test runs itself again with low limits.
func TestPassOnOpenFiles_GivesChildrenTheHardLimit(t *testing.T) {
	if os.Getenv("SKEP_TEST_FEW_FILES") == "" {
		again := exec.Command("sh", "-c", `ulimit -Sn 100 && ulimit -Hn 500 && SKEP_TEST_FEW_FILES=1 exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	if err := passOnOpenFiles(); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("sh", "-c", "ulimit -Sn").Output(); string(out) != "500\n" {
		t.Errorf("a child may open %q files, want 500: %v", out, err)
	}
}
