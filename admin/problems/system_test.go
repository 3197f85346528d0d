package problems_test

import (
	"strings"
	"testing"

	"skep/admin/problems"
)

func TestFind_NamesStrayFilesAndProblemsOfTheSystem(t *testing.T) {
	got := problems.Find(problems.Facts{Machine: problems.Machine{
		Strays: []string{"/data/volumes/db"},
		System: []problems.Problem{{What: "kernel: it crashed"}},
	}})[1:] // the first says that the node is in no swarm
	if len(got) != 2 || !strings.Contains(got[0].Hint, "/data/volumes/db/_data") || got[1].What != "kernel: it crashed" {
		t.Errorf("got %+v", got)
	}
}
