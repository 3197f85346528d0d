// Package comparetest runs the same commands on a node and on dockerd, and compares what programs
// in containers and clients see. It does the same with Compose projects, and with a worker. make
// compare runs it.
package comparetest

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

func TestNode_DiffersFromDockerdOnlyAsListed(t *testing.T) {
	if os.Getenv("SKEP_DOCKERD_PATH") == "" {
		needs.Extra(t, "needs dockerd: make compare unpacks it")
	}
	needs.Root(t)
	var skep, dockerd []string
	var both sync.WaitGroup
	node, peer := machine(t), machine(t)
	node.WriteFile(t, nodetest.File)
	node.Start(t)
	peer.StartDockerd(t)
	both.Go(func() { skep = observe(t, node) })
	both.Go(func() { dockerd = observe(t, peer) })
	both.Wait()
	explain(t, "testdata/differences.txt", skep, dockerd)
}

// explain fails for the lines that only one side has, unless the file gives a reason.
func explain(t *testing.T, file string, skep, dockerd []string) {
	t.Helper()
	differences := slices.Concat(onlyIn("skep", skep, dockerd), onlyIn("dockerd", dockerd, skep))
	for _, known := range listed(t, file) {
		before := len(differences)
		if differences = slices.DeleteFunc(differences, known.MatchString); len(differences) == before {
			t.Logf("no difference matches %s", known) // some depend on the kernel
		}
	}
	if len(differences) > 0 {
		slices.Sort(differences)
		t.Fatalf("%d of %d lines differ and are not in %s:\n%s", len(differences), len(dockerd), file, strings.Join(differences, "\n"))
	}
}

func machine(t *testing.T) *nodetest.Node {
	t.Helper()
	return nodetest.NewSwarm(t, nodetest.Binary(t), "").Add(t, "n1", "")
}

// observe returns the lines of testdata/observe.sh, without what differs from run to run.
func observe(t *testing.T, n *nodetest.Node) []string {
	t.Helper()
	nodetest.BusyboxArchive(t, n.Path("busybox.tar"))
	cmd := exec.CommandContext(t.Context(), "bash", "observe.sh")
	cmd.Dir, cmd.Stderr = "testdata", t.Output()
	cmd.Env = append(os.Environ(), "DOCKER_HOST="+n.Host(), "DOCKER_CONFIG="+n.Path("client"), "NODE="+n.Dir)
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("observe.sh: %v", err)
	}
	text := strings.ReplaceAll(string(out), n.Dir, "NODE")
	for _, r := range [][2]string{
		{`NODE/(docker|data)/`, "DATA/"},
		{`\b([0-9a-f]{64}|[0-9a-z]{25}|[0-9a-f]{12})\b`, "ID"},
		{`20\d\d-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)`, "TIME"},
		{`\b(172\.\d+|10\.0)\.\d+\.\d+(/\d+)?`, "ADDRESS"},
		{`\b02(:[0-9a-f]{2}){5}\b`, "MAC"},
	} {
		text = regexp.MustCompile(r[0]).ReplaceAllString(text, r[1])
	}
	return strings.Split(text, "\n")
}

// onlyIn returns the lines that other lacks, as "CASE: LINE (ENGINE)".
func onlyIn(engine string, lines, other []string) (only []string) {
	seen := map[string]bool{}
	for _, line := range other {
		seen[line] = true
	}
	for _, line := range lines {
		if !seen[line] {
			only, seen[line] = append(only, line+" ("+engine+")"), true
		}
	}
	return only
}

// listed returns the patterns of the known differences. Each paragraph must begin with its reason.
func listed(t *testing.T, file string) (patterns []*regexp.Regexp) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		if !strings.HasPrefix(paragraph, "# ") {
			t.Errorf("%s has no reason for %s", file, paragraph)
		}
		for line := range strings.SplitSeq(paragraph, "\n") {
			if !strings.HasPrefix(line, "#") {
				patterns = append(patterns, regexp.MustCompile(line))
			}
		}
	}
	return patterns
}
