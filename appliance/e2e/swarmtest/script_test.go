package swarmtest

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/scripttest"
	"skep/store/needs"
)

// TestScripts drives one real node per script by the real docker command line.
func TestScripts(t *testing.T) {
	t.Parallel()
	scripttest.Scripts(t, "testdata", nodeBinary(t), dockerCLI(t))
}

// TestBasics is the part of make test that runs real nodes. Its scripts need only the binary, which
// is also their client and, as skep/hello, their image.
func TestBasics(t *testing.T) {
	t.Parallel()
	needs.Containers(t)
	nodetest.NeedNetworks(t)
	binary := nodetest.Binary(t)
	scripttest.SwarmScripts(t, "testdata/basics", binary, binary)
}

// nodeBinary is the path of the binary under test, for those who can run a node.
func nodeBinary(tb testing.TB) string {
	tb.Helper()
	needs.Long(tb)
	needs.Root(tb)
	return nodetest.Binary(tb)
}

// dockerCLI is the path of the docker command line.
func dockerCLI(tb testing.TB) string {
	tb.Helper()
	out, err := exec.Command("../../../packaging/scripts/docker-cli").Output()
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// eventually fails the test unless f becomes true in time.
func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(nodetest.Timeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if f() {
			return
		}
	}
	t.Fatalf("not in time: %s", what)
}
