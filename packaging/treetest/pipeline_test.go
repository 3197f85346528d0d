package treetest

import (
	"regexp"
	"strings"
	"testing"
)

// A rule for services holds only for the changes that pass the pipeline.
func TestPipeline_FewOtherPlacesWriteASpec(t *testing.T) {
	t.Chdir(root)
	reasons := map[string]string{
		"admin/engine/swarmapi/servicewrite.go":      "the pipeline",
		"admin/engine/runapi/api.go":                 "one run of a command, with the spec of a service that has passed",
		"appliance/manager/orchestrator/rollback.go": "simulations",
		"store/httproute/dnsjob/dnsjob.go":           "the job that runs a DNS provider's program",
	}
	write := regexp.MustCompile(`\bstore\.(Create|Update|Rollback)Service\(`)
	forTests := regexp.MustCompile(`test(/|\.go$)`)
	for file, text := range sources(t, ".go") {
		writes := strings.Contains(text, "Service(") && write.MatchString(text) && !forTests.MatchString(file)
		if writes != (reasons[file] != "") {
			t.Errorf("%s: writes a service's spec: %v, with the reason %q; use the pipeline, or correct the list", file, writes, reasons[file])
		}
	}
}
