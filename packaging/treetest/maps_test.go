package treetest

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// The table of packages in each top folder's DESIGN.md has all of them, and no others. Packages
// that only help tests need no row.
func TestDocs_MapsHaveEveryPackage(t *testing.T) {
	t.Chdir(root)
	table := regexp.MustCompile(`(?m)^\| (?:Package|Folder|Directory) \|.*\n(?:\|.*\n)+`)
	name := regexp.MustCompile("`([a-z0-9/]+)`")
	mapped := map[string]bool{}
	for _, folder := range []string{"admin", "appliance", "exec", "net", "packaging", "pki", "store"} {
		for row := range strings.Lines(table.FindString(sources(t, ".md")[folder+"/DESIGN.md"])) {
			firstCell, _, _ := strings.Cut(row[1:], "|")
			for _, m := range name.FindAllStringSubmatch(firstCell, -1) {
				dir := m[1]
				if !within(dir, folder) {
					dir = path.Join(folder, dir)
				}
				mapped[dir] = true
				if _, err := os.Stat(dir); err != nil {
					t.Errorf("%s/DESIGN.md has a row for %s, which does not exist", folder, dir)
				}
			}
		}
	}
	forTests := regexp.MustCompile(`test(/|$)`)
	for _, p := range packages(t) {
		dir, isBelowTop := strings.CutPrefix(p.ImportPath, module+"/")
		if isBelowTop && !forTests.MatchString(dir) && !mapped[dir] {
			folder, _, _ := strings.Cut(dir, "/")
			t.Errorf("%s/DESIGN.md has no row for %s", folder, dir)
		}
	}
}
