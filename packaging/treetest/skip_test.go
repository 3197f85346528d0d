package treetest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// maySkip are the places that end a test early although nothing is missing, and why.
func maySkip() map[string]string {
	return map[string]string{
		"admin/engine/nodefuzz_test.go t.Skip()":                                               "an input of the fuzzer that is no request",
		`appliance/wire/control/bench_test.go t.Skip("part of a benchmark of make bench")`:     "the second process of a benchmark",
		`net/balance/suite_test.go t.Skip("forwarded connections do not come from a backend")`: "a cell of a table that has no meaning",
		`net/ingress/vm_test.go t.Skip("runs in a virtual machine: see TestInVM")`:             "it runs there",
		"appliance/e2e/swarmtest/testdata/swarm/overlaykinds.txtar [encrypts] stop":            "the rest is what a kernel without IPsec must refuse",
	}
}

var (
	// A test that runs in another kernel, or boots it, is skipped in the one that it is not for.
	otherKernel = regexp.MustCompile(`^!?(uml|vm)test\.Inside\(\)( && !(uml|vm)test\.Inside\(\))?$`)
	// A line of a script that ends it, or that runs only under a condition.
	scriptSkip = regexp.MustCompile(`(?m)^[ \t]*(\[!?[\w:.-]+\] +\S.*|(skip|stop)( .*)?)$`)
)

// TestSkips_GoThroughNeeds fails for a test or script that can be left out without
// SKEP_TEST_ALL noticing.
func TestSkips_GoThroughNeeds(t *testing.T) {
	t.Chdir(root)
	allowed, found := maySkip(), map[string]bool{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if isNoSource(path, d) || path == "store/needs" {
			return filepath.SkipDir
		}
		for _, skip := range skipsOf(t, path) {
			place := path + " " + skip
			if found[place] = true; allowed[place] == "" {
				t.Errorf("%s: use needs.Missing, so that CI fails where the test cannot run", place)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for place := range allowed {
		if !found[place] {
			t.Errorf("%s is no longer there", place)
		}
	}
}

// skipsOf returns the text of each skip in a Go file or a script.
func skipsOf(t *testing.T, path string) (skips []string) {
	t.Helper()
	if ext := filepath.Ext(path); ext != ".go" && ext != ".txtar" {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if filepath.Ext(path) == ".txtar" {
		script, _, _ := strings.Cut(string(text), "\n-- ")
		return scriptSkip.FindAllString(script, -1)
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			return len(n.Body.List) != 1 || n.Else != nil || !otherKernel.MatchString(types.ExprString(n.Cond))
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.SelectorExpr); ok && (f.Sel.Name == "Skip" || f.Sel.Name == "Skipf" || f.Sel.Name == "SkipNow") {
				skips = append(skips, types.ExprString(n))
			}
		}
		return true
	})
	return skips
}
