package main

import (
	"errors"
	"strings"
	"testing"
)

// A run takes hours, so a renamed row must show before its end.
func TestManualPage_FindsItsRowsInTheReport(t *testing.T) {
	var report strings.Builder
	report.WriteString("# Performance\n\n## Tables\n")
	for _, s := range sections() {
		for _, m := range s.metrics {
			report.WriteString(tableRow(m.name, m.method+oneRun, "7 "+m.unit, "0.5 of "+m.peer, "≤ 1", "yes"))
		}
	}
	for _, s := range swarmSeries() {
		report.WriteString(tableRow(s.name, "1", "2", "3", "0.30, 0.18"))
	}
	page, err := manualPage(report.String())
	for _, want := range []string{
		"| The first backup | 7 s | 0.5 of restic | 1 GB in 10,000 files, to a folder; *one run* |\n",
		"| a manager joins | 1 | 2 | 3 |\n",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("%v; the page lacks %q:\n%s", err, want, page)
		}
	}
	if _, err = manualPage(strings.Replace(report.String(), "| failover |", "| renamed |", 1)); !errors.Is(err, errMissing) {
		t.Errorf("a report without a row: %v", err)
	}
}
