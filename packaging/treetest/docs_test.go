package treetest

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/store/needs"
)

// sources are the texts of all files of a kind, by their paths.
func sources(t *testing.T, suffix string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch name := d.Name(); {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || name == "testdata" || strings.HasPrefix(name, ".") && name != "."):
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(name, suffix) || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		all[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Links between the documents lead to a file, and to a heading that it has.
func TestDocs_LinksLeadSomewhere(t *testing.T) {
	t.Chdir(root)
	link := regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)\s]*))?\)`)
	pages, found := sources(t, ".md"), 0
	for path, text := range pages {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			found++
			to := path
			if m[1] != "" {
				to = filepath.Join(filepath.Dir(path), m[1])
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: no %s", path, m[1])
			} else if m[2] != "" && !anchors(pages[to])[m[2]] {
				t.Errorf("%s: %s has no heading #%s", path, to, m[2])
			}
		}
	}
	if found < 20 {
		t.Errorf("found only %d links", found)
	}
}

// Each page of the manual can be found from its index.
func TestDocs_IndexHasEveryPage(t *testing.T) {
	t.Chdir(root)
	pages := sources(t, ".md")
	for path := range pages {
		name, inManual := strings.CutPrefix(path, "docs/")
		if inManual && name != "README.md" && !strings.Contains(pages["docs/README.md"], "]("+name) {
			t.Errorf("docs/README.md does not lead to %s", name)
		}
	}
}

// anchors are the headings of a page as links name them.
func anchors(text string) map[string]bool {
	all := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		plain := regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(m[1]), "")
		all[strings.ReplaceAll(plain, " ", "-")] = true
	}
	return all
}

// What the code refuses as not built is in the page of limits, in the same words.
func TestDocs_LimitsNameWhatIsRefused(t *testing.T) {
	t.Chdir(root)
	page := strings.ToLower(sources(t, ".md")["docs/limits.md"])
	refusal := regexp.MustCompile(`(?:Unbuilt|Refuse|unbuilt|refuse)\("(.+?)(?: is| are)?,?"\)|, "(--[a-z-]+)(?:="|=container|", ")`)
	found := 0
	for path, text := range sources(t, ".go") {
		if !strings.HasPrefix(path, "admin/engine/") && !strings.HasPrefix(path, "exec/runspec/") {
			continue
		}
		for _, m := range refusal.FindAllStringSubmatch(text, -1) {
			found++
			if what := strings.ToLower(m[1] + m[2]); !strings.Contains(page, what) {
				t.Errorf("docs/limits.md does not name what %s refuses: %s", path, what)
			}
		}
	}
	if found < 15 {
		t.Errorf("found only %d refusals", found)
	}
}

// The figures in the page of limits are those of the code.
func TestDocs_LimitsAreTheCodes(t *testing.T) {
	needs.Slow(t)
	t.Chdir(root)
	page, code := sources(t, ".md")["docs/limits.md"], ""
	for _, text := range sources(t, ".go") {
		code += text
	}
	for name, row := range map[string]string{
		"maxSecret": "Size of a secret", "maxConfig": "Size of a config", "MaxSpec": "volume or other object",
		"maxText": "an argument or a variable", "maxPairs": "except a container's ports", "maxElements": "such as variables",
		"maxIngressPorts": "on all nodes", "KeptPorts": "the client's address", "LastSlot": "answer on published ports", "MaxBody": "except for images",
	} {
		var sizes []string // there may be others of that name
		for _, m := range regexp.MustCompile(`(?m)^(?:const)?\s*`+name+`\s*= (.*?)\s*(?://.*)?$`).FindAllStringSubmatch(code, -1) {
			sizes = append(sizes, size(t, m[1]))
		}
		if !slices.ContainsFunc(sizes, func(size string) bool { return strings.Contains(page, row+" | "+size+" |") }) {
			t.Errorf("docs/limits.md: %q is not that of %s, which is %q", row, name, sizes)
		}
	}
}

// size is the value of a constant as the page writes it.
func size(t *testing.T, expression string) string {
	t.Helper()
	value, err := types.Eval(token.NewFileSet(), nil, token.NoPos, expression)
	if err != nil {
		t.Fatal(err)
	}
	n, _ := constant.Int64Val(value.Value)
	switch {
	case n >= 1<<20 && n%(1<<20) == 0:
		return fmt.Sprint(n>>20, " MiB")
	case n > 1<<15 && n%(1<<10) == 0:
		return fmt.Sprint(n>>10, " KiB")
	}
	return fmt.Sprint(n)
}
