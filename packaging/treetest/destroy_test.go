package treetest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const destroyTable = "packaging/treetest/testdata/destroys.txt"

// destructive matches the calls that remove or overwrite files, parts of disks, keys and
// stored objects, and the flag that empties a file.
var destructive = regexp.MustCompile(`^((os|unix|syscall|.*[rR]oot)\.(Remove|RemoveAll|Rename|Renameat2?|Unlink|Unlinkat|Rmdir|Truncate|Ftruncate|WriteFile|Create|O_TRUNC)` +
	`|durable\.(ReplaceFile|ReplaceVolatile|SetAside)|(.*\.)?tx\.Delete|(f|.*[fF]ile)\.Truncate|.*\.(WriteAt|DeleteRange|[vV]olumes\.(Remove|Prune)|wipe|LeaveWithoutKey)|identity\.Abandon|record\.Discard|blockdev\.(Erase|Format)Ext4)$`)

// TestDestroy_EveryPlaceIsAccountedFor fails for a function that destroys something and is
// not in the table, until somebody has thought about it.
func TestDestroy_EveryPlaceIsAccountedFor(t *testing.T) {
	t.Chdir(root)
	text, err := os.ReadFile(destroyTable)
	if err != nil {
		t.Fatal(err)
	}
	found := destroyingFunctions(t)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		cells := strings.Split(line, " | ")
		if len(cells) != 4 {
			t.Errorf("%s: want four cells in %q", destroyTable, line)
		}
		names := strings.Fields(cells[0])
		for _, function := range names[1:] {
			place := names[0] + " " + function
			if !found[place] {
				t.Errorf("%s: %s destroys nothing any more, or is listed twice", destroyTable, place)
			}
			delete(found, place)
		}
	}
	for _, place := range slices.Sorted(maps.Keys(found)) {
		t.Errorf("%s removes or overwrites something: say in %s whose it is, who asked, and what happens if that is wrong", place, destroyTable)
	}
}

// destroyingFunctions returns them as "directory function". It leaves out tests and what
// builds the packages.
func destroyingFunctions(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if isNoSource(path, d) || d.IsDir() && (path == "packaging" || path == "store/needs" || d.Name() == "testdata" || strings.HasSuffix(path, "test")) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			ast.Inspect(decl, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && destructive.MatchString(types.ExprString(s)) {
					found[filepath.Dir(path)+" "+declName(decl)] = true
				}
				return true
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func declName(decl ast.Decl) string {
	f, ok := decl.(*ast.FuncDecl)
	switch {
	case !ok:
		return "var"
	case f.Recv == nil:
		return f.Name.Name
	}
	receiver, _, _ := strings.Cut(types.ExprString(f.Recv.List[0].Type), "[")
	return strings.TrimPrefix(receiver, "*") + "." + f.Name.Name
}
