package cli

import (
	"slices"
	"testing"

	"skep/admin/problems"
)

func TestLines_OfferToAcknowledgeOnlyWarnings(t *testing.T) {
	got := lines([]problems.Problem{
		{ID: "11111111", Severity: problems.Critical, What: "the disk is full"},
		{ID: "22222222", Severity: problems.Warning, What: "the disk is nearly full"},
		{Severity: problems.Warning, What: "an older node gives no ID"},
	})
	want := []string{"the disk is full", "the disk is nearly full", "  to acknowledge it: " + renamed("skep status ack 22222222"), "an older node gives no ID"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
