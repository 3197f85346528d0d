package appliance

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"skep/admin/config"
	"skep/appliance/datadir"
	"skep/appliance/nextboot"
	"skep/appliance/status"
)

var updateRoutes = flag.Bool("update-routes", false, "rewrite testdata/api/routes.txt")

// The table is kept as text so that a change of who may do what shows in review, and so that a
// reader finds the handler of a route.
func TestRoutes_AreTheTableInReview(t *testing.T) {
	n := nodeWithRoutes(t)
	definedIn := routeDefinitions(t)
	var lines []string
	for _, r := range n.routes(monitor{Recorder: n.recorder, Logger: n.logger}) {
		var marks []string
		isExec := strings.Contains(r.Pattern, "/exec")
		for mark, has := range map[string]bool{"audited": r.Mutates, "stream": r.Stream, "own-runs": r.ForOperator != nil && !isExec, "granted": r.ForOperator != nil && isExec} {
			if has {
				marks = append(marks, mark)
			}
		}
		slices.Sort(marks)
		method, path, _ := strings.Cut(r.Pattern, " ")
		files := definedIn[r.Pattern]
		if strings.HasPrefix(path, "/dashboard/") && filepath.Ext(path) != "" { // one line for all of its files
			path, files = "/dashboard/FILE", []string{"admin/dashboard/dashboard.go"}
		}
		if r.Action() == "" {
			t.Errorf("a refusal of %s would name the route: say what it does in admin/refusal.go", r.Pattern)
		}
		if len(files) == 0 {
			t.Errorf("found no definition of %s: write its pattern with literals and constants", r.Pattern)
		}
		lines = append(lines, fmt.Sprintf("%-44s %-6s %-8s %-23s %s\n", path, method, r.Role, strings.Join(marks, ","), strings.Join(files, " ")))
	}
	slices.Sort(lines)
	got := "# Path, method, lowest role, marks, and where the route is defined.\n" +
		"# own-runs: operators may use it in their own docker run.\n" +
		"# granted: operators with the right to exec may use it in services without access to the host.\n" + strings.Join(slices.Compact(lines), "")
	const golden = "testdata/api/routes.txt"
	if *updateRoutes {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Error("table of routes (-want +got; -update-routes rewrites it)", diff)
	}
}

// nodeWithRoutes returns a node with just the parts that it needs to list its routes.
func nodeWithRoutes(t *testing.T) *node {
	t.Helper()
	n := newNode(&config.Config{}, io.Discard)
	n.machine.Dir, n.machine.Host, n.diagnosis.Reports = new(datadir.Dir), new(status.Host), new(status.Exchange)
	n.machine.NextBoot = &nextboot.Checker{Levels: new(nextboot.Levels)}
	var err error
	if n.api, err = n.newAPI(n.listFeatures()); err != nil {
		t.Fatal(err)
	}
	return n
}

// routeDefinitions returns the files that name a pattern, by pattern. A pattern is a sum of
// literals and of names, which are looked up in all files: a name may have several values.
func routeDefinitions(t *testing.T) map[string][]string {
	t.Helper()
	sources := serverSources(t)
	named := namedValues(sources)
	// These name routes too: to call them, to pass them on, or to serve them in a pool, to managers, while locked or for repairs.
	others := regexp.MustCompile(`^admin/(cli|mux|engine/(poolapi|remote|locked|stackapi/send))|^appliance/(wire|logstream|membership|locked|users/access_(admit|caretaker))`)
	files := map[string][]string{}
	for _, path := range slices.Sorted(maps.Keys(sources)) {
		for node := range ast.Preorder(sources[path]) {
			if expr, ok := node.(ast.Expr); ok && mayBePattern(expr) && !others.MatchString(path) {
				for _, pattern := range stringValues(expr, named, 3) {
					files[pattern] = slices.Compact(append(files[pattern], path))
				}
			}
		}
	}
	return files
}

// namedValues returns the values of all constants and variables, by name.
func namedValues(sources map[string]*ast.File) map[string][]ast.Expr {
	named := map[string][]ast.Expr{}
	for path, file := range sources {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.ValueSpec:
				for i, value := range node.Values {
					named[node.Names[i].Name] = append(named[node.Names[i].Name], value)
				}
			case *ast.KeyValueExpr: // secrets and configs share their handlers
				if key, ok := node.Key.(*ast.Ident); ok && key.Name == "path" && strings.Contains(path, "/swarmapi/") {
					named["path"] = append(named["path"], node.Value)
				}
			}
		}
	}
	return named
}

// mayBePattern is false for most names: a variable has nothing to do with a constant of that name elsewhere.
func mayBePattern(expr ast.Expr) bool {
	switch expr := expr.(type) {
	case *ast.BasicLit, *ast.BinaryExpr:
		return true
	case *ast.SelectorExpr:
		return strings.HasSuffix(expr.Sel.Name, "Pattern") && expr.Sel.Name != "Pattern"
	}
	return false
}

// stringValues returns the values that an expression may have, following names to some depth.
func stringValues(expr ast.Expr, named map[string][]ast.Expr, depth int) (values []string) {
	switch expr := expr.(type) {
	case *ast.BasicLit:
		if value, err := strconv.Unquote(expr.Value); err == nil {
			return []string{value}
		}
	case *ast.SelectorExpr:
		return stringValues(expr.Sel, named, depth)
	case *ast.Ident:
		for _, definition := range named[expr.Name] {
			if depth > 0 {
				values = append(values, stringValues(definition, named, depth-1)...)
			}
		}
	case *ast.BinaryExpr:
		for _, left := range stringValues(expr.X, named, depth) {
			for _, right := range stringValues(expr.Y, named, depth) {
				values = append(values, left+right)
			}
		}
	}
	return values
}

// serverSources returns the files of admin and appliance without their tests, by their paths in the tree.
func serverSources(t *testing.T) map[string]*ast.File {
	t.Helper()
	all := map[string]*ast.File{}
	for _, folder := range []string{"admin", "appliance"} {
		err := fs.WalkDir(os.DirFS(".."), folder, func(path string, _ fs.DirEntry, err error) error {
			ofTests := strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "appliance/e2e/")
			if err != nil || filepath.Ext(path) != ".go" || ofTests {
				return err
			}
			all[path], err = parser.ParseFile(token.NewFileSet(), filepath.Join("..", path), nil, parser.SkipObjectResolution)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}
