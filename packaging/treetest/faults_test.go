package treetest

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"skep/appliance/e2e/nodetest/scripttest"
)

// The scripts fail for this when they run, too. Here it needs no nodes.
func TestScripts_ShowThatStatusIsTrueAtEachFault(t *testing.T) {
	t.Chdir(root)
	for script, text := range nodeScripts(t) {
		if err := scripttest.CheckFaults(text); err != nil {
			t.Errorf("%s: %v", script, err)
		}
	}
}

// A task's container has the task's random ID in its name, so name=db picks another now and then.
func TestScripts_PickContainersByTheStartOfTheirNames(t *testing.T) {
	t.Chdir(root)
	anywhere := regexp.MustCompile(`docker ps .*(-[aq]*f|--filter)[ =]name=\w+`)
	for script, text := range nodeScripts(t) {
		for _, command := range anywhere.FindAllString(text, -1) {
			t.Errorf("%s: %s: want name=^NAME", script, command)
		}
	}
}

// nodeScripts returns the text of each script for real nodes, by its path.
func nodeScripts(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, dir := range []string{"appliance/e2e/swarmtest/testdata", "appliance/e2e/swarmtest/testdata/basics", "appliance/e2e/swarmtest/testdata/swarm", "appliance/e2e/swarmtest/testdata/reboot", "appliance/e2e/swarmtest/testdata/upgrades", "packaging/boottest/testdata"} {
		scripts, _ := filepath.Glob(dir + "/*.txtar")
		if len(scripts) == 0 {
			t.Fatalf("found no script in %s", dir)
		}
		for _, script := range scripts {
			text, err := os.ReadFile(script)
			if err != nil {
				t.Fatal(err)
			}
			texts[script] = string(text)
		}
	}
	return texts
}
