package treetest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each command of a recipe in recover.md is typed by a script of real nodes, below the comment
// that names the recipe. The script has its own names and addresses, and may add flags.
func TestDocs_RecipesAreScripts(t *testing.T) {
	t.Chdir(root)
	typed := map[string][]string{}
	for _, script := range []string{
		"appliance/e2e/swarmtest/testdata/swarm/recipes.txtar", "appliance/e2e/swarmtest/testdata/swarm/aside.txtar", "appliance/e2e/swarmtest/testdata/reset.txtar",
		"appliance/e2e/swarmtest/testdata/swarm/fixedaddress.txtar", "appliance/e2e/swarmtest/testdata/swarm/wrongroot.txtar", "appliance/e2e/swarmtest/testdata/swarm/faileddisk.txtar",
	} {
		text, err := os.ReadFile(script)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range strings.Split(string(text), "\n# Recipe: ")[1:] {
			lines := strings.Split(part, "\n")
			for recipe := range strings.SplitSeq(lines[0], ", ") {
				typed[recipe] = append(typed[recipe], lines[1:]...)
			}
		}
	}
	command := regexp.MustCompile(`(?m)^[$#] ((?:docker|skep) [^#\n]*)`)
	found := 0
	for _, section := range strings.Split(sources(t, ".md")["docs/recover.md"], "\n## ")[1:] {
		recipe, text, _ := strings.Cut(section, "\n")
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			found++
			if !slices.ContainsFunc(typed[recipe], func(line string) bool { return hasCommand(line, m[1]) }) {
				t.Errorf("%s: no script types %q", recipe, m[1])
			}
		}
	}
	if found < 15 {
		t.Errorf("found only %d commands", found)
	}
}

// hasCommand reports whether a line has the words and flags of a command, in their order.
func hasCommand(line, command string) bool {
	word := regexp.MustCompile(`^[a-z-]+$`)
	rest := strings.Fields(line)
	for want := range strings.FieldsSeq(command) {
		if !word.MatchString(want) {
			continue // a name, an address or a file
		}
		i := slices.Index(rest, want)
		if i < 0 {
			return false
		}
		rest = rest[i+1:]
	}
	return true
}
