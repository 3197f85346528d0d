package main

import (
	"strings"
	"testing"
)

func TestWithRowsOf_KeepsWhatWasNotMeasured(t *testing.T) {
	const kept = "| A container starts | 1 s | | as before |\n"
	page := "head" + feltHead + kept + "| An edited line is served | 9 s | | as before |\n" + sizeHead + "foot"
	measured := runs{{"Deploy/replicas=1 s-edit": 1, "Deploy/replicas=3 s-edit": 3, "Deploy/compose s-edit": 2}}
	report, err := measured.report("26.1")
	if err == nil {
		t.Fatal("the report is complete")
	}
	got := withRowsOf(report, page)
	for _, want := range []string{"head" + feltHead + kept + "| An edited line is served | 1", "| The same with three replicas | 3", "only one |\n" + sizeHead + "foot"} {
		if !strings.Contains(strings.ReplaceAll(got, oneRun, ""), want) {
			t.Errorf("the page lacks %q:\n%s", want, got)
		}
	}
}
