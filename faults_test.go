package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"skep/appliance/nodetest/scripttest"
)

// The scripts fail for this when they run, too. Here it needs no nodes.
func TestScripts_ShowThatStatusIsTrueAtEachFault(t *testing.T) {
	scripts, _ := filepath.Glob("appliance/testdata/swarm/*.txtar")
	reboots, _ := filepath.Glob("appliance/testdata/reboot/*.txtar")
	single, _ := filepath.Glob("appliance/testdata/*.txtar")
	booted, _ := filepath.Glob("packaging/boottest/testdata/*.txtar")
	if len(scripts) == 0 {
		t.Fatal("found no script")
	}
	for _, script := range slices.Concat(scripts, reboots, single, booted) {
		text, err := os.ReadFile(script)
		if err == nil {
			err = scripttest.CheckFaults(string(text))
		}
		if err != nil {
			t.Errorf("%s: %v", script, err)
		}
	}
}
