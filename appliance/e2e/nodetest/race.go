package nodetest

import (
	"os"
	"path/filepath"
	"testing"
)

// RaceSetting makes each process of a node that was built with the race detector write its
// reports to a file of its own, at once. They are there also if the process is killed later,
// or if nobody reads its output.
func (n *Node) RaceSetting() string {
	return "GORACE=atexit_sleep_ms=0 log_path=" + n.Path("race")
}

// checkRaces fails the test for each of these files.
func (n *Node) checkRaces(tb testing.TB) {
	tb.Helper()
	files, err := filepath.Glob(n.Path("race.*"))
	if err != nil {
		tb.Error(err)
	}
	for _, file := range files {
		report, err := os.ReadFile(file)
		if err != nil {
			tb.Error(err)
		}
		tb.Errorf("the race detector reports of a process of node %s:\n%s", n.Name, report)
	}
}
