package problems_test

import (
	"strings"
	"testing"

	"skep/admin/problems"
	"skep/pki/backup"
)

func TestFind_BackupsOfTheStateThatFailOrAreLate(t *testing.T) {
	f := well()
	f.StateBackups = []backup.TargetStatus{
		{Target: "fine"},
		{Target: "off", Off: true, Missing: true},
		{Target: "a", Missing: true, Error: "no secret"},
		{Target: "b", Error: "refused", Overdue: true},
		{Target: "c", Overdue: true},
	}
	want := []string{"secret a, which", "to b failed: refused", "to c is overdue"}
	got := problems.Find(f)
	if len(got) != len(want) {
		t.Fatalf("got %v", got)
	}
	for i, p := range got {
		if !strings.Contains(p.What, want[i]) {
			t.Errorf("got %q, want %q", p.What, want[i])
		}
	}
}
