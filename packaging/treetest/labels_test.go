package treetest

import (
	"regexp"
	"strings"
	"testing"
)

const labelTable = "store/labelspec/names.go"

var labelName = regexp.MustCompile(`"(skep\.[a-z][a-z0-9.-]*)"`)

func TestLabels_AreNamedInOneTable(t *testing.T) {
	t.Chdir(root)
	// The kernel's command line has options of the same form, and the tests' rigs type what users type.
	exempt := regexp.MustCompile(`^(appliance/(boot|e2e)|packaging)/|test/`)
	for path, text := range sources(t, ".go") {
		if path == labelTable || exempt.MatchString(path) {
			continue
		}
		for line := range strings.Lines(text) {
			if m := labelName.FindStringSubmatch(line); m != nil && !strings.HasPrefix(strings.TrimSpace(line), "//") {
				t.Errorf("%s names the label %s: use a constant of %s", path, m[1], labelTable)
			}
		}
	}
}
