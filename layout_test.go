package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "skep"

// may lists, for each part of the tree, the parts that its packages may import.
// The longest matching key wins and a part may always import itself, so a key
// is also a wall: a package without one shares its parent's.
func may() map[string][]string {
	return map[string][]string{
		"":    {"appliance", "admin/cli", "exec/reexec"},
		"pki": {},
		// What exec and net share with the rest.
		"appliance/base": {},
		"store/object":   {"appliance/base"},
		"store":          {"pki/seal", "appliance/base"},
		// It loads modules as PID 1 does.
		"net":  {"appliance/base", "appliance/boot/modules"},
		"exec": {"appliance/base"},
		// It reads Dockerfiles in the encodings that the node file may have.
		"exec/builder": {"appliance/base", "appliance/config", "exec"},
		// It alone knows the swarm's objects: it makes containers of tasks.
		"exec/tasks": {"appliance/base", "store/object", "exec"},
		// Every container's start pays for what exec/reexec imports.
		"exec/reexec":      {"exec/shim"},
		"appliance/config": {"appliance/base/logconfig"},
		"appliance/wire":   {"appliance/base", "store/object", "pki", "appliance/boot/gpt"},
		"appliance/boot":   {"appliance/base", "appliance/config", "appliance/nodefile", "net/link"},
		// It keeps containers from the metadata service.
		"appliance/boot/seed": {"appliance/config", "net/nft"},
		// Also the network's and the image builder's.
		"appliance/boot/modules": {},
		"appliance/upgrade":      {"appliance/base", "appliance/config", "appliance/boot/slots", "appliance/boot/gpt", "store/object"},
		"appliance/agent":        {"appliance/base", "appliance/wire", "store/object", "pki/identity"},
		"appliance/manager":      {"appliance/base", "appliance/wire", "store", "pki", "net/ipam", "net/presence"},
		"appliance/pool":         {"appliance/base", "appliance/manager/loop", "appliance/manager/scheduler", "admin", "store"},
		"appliance/dataplane":    {"appliance/base", "appliance/wire", "net", "store/object"},
		"appliance":              {"store", "pki", "net", "exec", "admin"},
		"admin":                  {"appliance/base", "store", "pki"},
		// The command line links docker/cli: only main may pay for it.
		"admin/cli": {"appliance/base", "appliance/config", "appliance/upgrade/bundle", "admin/client", "admin/dashboard", "admin/machine", "admin/problems", "store/object", "pki", "appliance/boot/gpt", "appliance/boot/isofiles", "appliance/boot/logs"},
		// The command line has it, too.
		"admin/problems": {"appliance/base", "pki", "store/object"},
		"packaging":      {"appliance/boot", "appliance/config"},
	}
}

// top is everything that may lie at the top of the tree, beside tests and dot files.
func top() []string {
	return []string{
		"main.go", "appliance", "store", "exec", "net", "pki", "admin", "packaging", "docs",
		"go.mod", "go.sum", "README.md", "DESIGN.md", "CONTRIBUTING.md", "LICENSE", "Makefile", "testdata", "bin",
	}
}

type listed struct {
	ImportPath, Name, Doc string
	Imports               []string
	GoFiles, CgoFiles     []string
}

func goList(t *testing.T, args ...string) (ps []listed) {
	t.Helper()
	args = append([]string{"list", "-json=ImportPath,Name,Doc,Imports,GoFiles,CgoFiles"}, args...)
	out, err := exec.CommandContext(t.Context(), "go", args...).Output()
	if err != nil {
		t.Fatal(err)
	}
	for d := json.NewDecoder(strings.NewReader(string(out))); d.More(); {
		var p listed
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		ps = append(ps, p)
	}
	return ps
}

func within(p, part string) bool { return p == part || strings.HasPrefix(p, part+"/") }

func partOf(table map[string][]string, p string) string {
	for ; p != "" && p != "."; p = path.Dir(p) {
		if _, ok := table[p]; ok {
			return p
		}
	}
	return ""
}

func TestLayout_ImportsFollowTheTable(t *testing.T) {
	table := may()
	for _, p := range goList(t, "./...") {
		rel := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		from := partOf(table, rel)
		for _, imp := range p.Imports {
			to, ours := strings.CutPrefix(imp, module+"/")
			if !ours {
				continue
			}
			own := from != "" && within(to, from)
			if own && partOf(table, to) != "admin/cli" {
				continue
			}
			if own && from == "admin/cli" {
				continue
			}
			allowed := func(part string) bool {
				return within(to, part) && (part == "admin/cli" || !within(to, "admin/cli"))
			}
			if !slices.ContainsFunc(table[from], allowed) {
				t.Errorf("%s may not import %s", p.ImportPath, to)
			}
		}
	}
}

func TestLayout_PackagesSayWhatTheyAreAndHideNoStandardName(t *testing.T) {
	std := map[string]bool{}
	for _, p := range goList(t, "std") {
		if !slices.Contains(strings.Split(p.ImportPath, "/"), "internal") && !within(p.ImportPath, "vendor") {
			std[p.Name] = true
		}
	}
	for _, p := range goList(t, "./...") {
		rel := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		if len(p.GoFiles)+len(p.CgoFiles) == 0 {
			continue // tests only
		}
		if p.Doc == "" {
			t.Errorf("%s: no package comment", p.ImportPath)
		}
		// net and exec are folders: a package there would hide the standard one.
		if rel == "net" || rel == "exec" || std[p.Name] {
			t.Errorf("%s: package %s hides a standard package", p.ImportPath, p.Name)
		}
	}
}

func TestLayout_TopLevelIsFixed(t *testing.T) {
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, ".") || strings.HasSuffix(name, "_test.go") || slices.Contains(top(), name) {
			continue
		}
		t.Errorf("%s does not belong at the top of the tree", name)
	}
}

// There may be a million tasks, so no change may cost a look at all of them.
func TestLayout_FewPlacesReadAllTasks(t *testing.T) {
	reasons := map[string]string{
		"admin/engine/tasks.go":                 "a list of all",
		"admin/exporter/recorder.go":            "when the change log does not reach back",
		"appliance/manager/allocator/ledger.go": "the same, and for a new leader",
		"appliance/manager/endpoints/state.go":  "the same",
		"appliance/manager/reaper/reaper.go":    "the same",
		"appliance/manager/scheduler/mirror.go": "the same",
		"store/counts.go":                       "a restore",
	}
	scan := regexp.MustCompile(`\bTasks\.(All\(|Ordered\((store\.)?By)`)
	for _, p := range goList(t, "./...") {
		for _, name := range p.GoFiles {
			file := path.Join(".", strings.TrimPrefix(p.ImportPath, module), name)
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if reads := scan.Match(text) && !strings.HasSuffix(p.Name, "test"); reads != (reasons[file] != "") {
				t.Errorf("%s: reads all tasks: %v, with the reason %q; use an index or the changes, or correct the list", file, reads, reasons[file])
			}
		}
	}
}
