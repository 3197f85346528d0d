package skepapi

import (
	"strings"
	"testing"

	"skep/admin/problems/problemstest"
	"skep/pki/backup"
)

func TestTargetProblems_BackupsOfTheStateThatFailOrAreLate(t *testing.T) {
	targets := []backup.TargetStatus{
		{Target: "fine"},
		{Target: "off", Off: true, Missing: true},
		{Target: "a", Missing: true, Error: "no secret"},
		{Target: "b", Error: "refused", Overdue: true},
		{Target: "c", Overdue: true},
	}
	want := []string{"secret a, which", "to b failed: refused", "to c is overdue"}
	got := targetProblems(problemstest.Well(), targets)
	if len(got) != len(want) {
		t.Fatalf("got %v", got)
	}
	for i, p := range got {
		if !strings.Contains(p.What, want[i]) {
			t.Errorf("got %q, want %q", p.What, want[i])
		}
	}
}
