package treetest

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/store/needs"
)

const module = "skep"

// root is the top of the tree. Each test changes to it by itself: the cache of go test does not see
// a change of directory in TestMain, and would watch the wrong files.
const root = "../.."

// leaves returns the small packages that every folder above store may import, whichever folder they
// lie in. They hold values and helpers, and import nothing of ours but other leaves.
func leaves() []string {
	return []string{
		"store/durable", "store/errkind", "store/ident", "store/keylock", "store/pace", "store/plaintext",
		"store/needs", "store/costtest", "store/schedule", "store/backupspec", "store/httpspec", "store/latency", "store/labelspec",
		"store/descent", "store/devicespec", "store/pagetest", "store/datapath", "store/datastore", "store/rollout", "store/tunnel", "store/warning",
		"net/endpoint", "net/modules",
		"exec/buildspec", "exec/dockerpath", "exec/filetree", "exec/imagetag", "exec/logconfig", "exec/logline", "exec/stdio", "exec/syspaths", "exec/taskerr",
	}
}

// may lists, for each part of the tree, the parts that its packages may import beside the leaves.
// The longest matching key wins and a part may always import itself, so a key
// is also a wall: a package without one shares its parent's.
func may() map[string][]string {
	return map[string][]string{
		"":                {"appliance", "admin/cli", "exec/reexec"},
		"pki":             {},
		"store/object":    {},
		"store/migration": {"store/object"},
		"store":           {"pki/seal"},
		"net":             {},
		"exec":            {},
		// It alone knows the swarm's objects: it makes containers of tasks.
		"exec/tasks": {"store/object", "exec"},
		// Every container's start pays for what exec/reexec imports.
		"exec/reexec":    {"exec/shim"},
		"appliance/wire": {"store/object", "store/migration", "pki", "admin/osimage"},
		// Its messages have the roles and data directories of the volumes' rules.
		"appliance/wire/volumerpc": {"appliance/wire", "store/object", "store/volumes", "pki", "net/lease"},
		"appliance/boot":           {"admin/config", "admin/osimage", "appliance/nodefile", "net/link"},
		// It keeps containers from the metadata service.
		"appliance/boot/seed":    {"admin/config", "appliance/nodefile", "net/nft"},
		"appliance/boot/upgrade": {"admin/config", "admin/osimage", "appliance/boot/bootentry", "store/object"},
		"appliance/agent":        {"appliance/wire", "store/object", "pki/identity"},
		"appliance/manager":      {"appliance/wire", "store", "pki", "net/ipam", "net/lease", "net/presence"},
		// Its result is a reply of the API.
		"appliance/manager/forecast": {"appliance/manager", "admin/api", "store"},
		// It reads the counters of the proxies.
		"appliance/manager/judge": {"appliance/manager", "admin/api", "store"},
		"appliance/pool":          {"appliance/manager/loop", "appliance/manager/scheduler", "admin", "store"},
		"appliance/dataplane":     {"appliance/wire", "net", "store/object"},
		"appliance":               {"store", "pki", "net", "exec", "admin"},
		"admin":                   {"store", "pki"},
		"admin/config":            {},
		"admin/osimage":           {},
		// It refuses at the deploy what a node's engine would refuse.
		"admin/engine/swarmapi": {"admin", "store", "pki", "exec/runspec"},
		// The command line links docker/cli: only main may pay for it.
		"admin/cli": {"admin/api", "admin/compose", "admin/config", "admin/dashboard", "admin/dockerraft", "admin/mounts", "admin/osimage", "admin/problems", "admin/redact", "admin/release", "admin/rights", "store/cron", "store/migration", "store/object", "pki"},
		// The command line has them, too.
		"admin/release":  {"admin/api", "store/object"},
		"admin/mounts":   {"admin/api", "admin/compose", "admin/release", "store/object"},
		"admin/problems": {"admin/api", "pki", "store/object"},
		"packaging":      {"appliance/boot", "admin/config", "admin/osimage"},
	}
}

// additions lists the packages of the features that a swarm can run without, each with the packages below it. All other
// packages are the core: the swarm and its OS.
func additions() map[string][]string {
	return map[string][]string{
		"proxy":     {"admin/cli/httpcmd", "admin/engine/proxyapi", "appliance/manager/certificates", "appliance/manager/judge", "appliance/proxyhost", "net/proxy", "pki/dns01"},
		"volumes":   {"admin/cli/volumecmd", "admin/engine/volumeapi", "appliance/manager/volumes", "appliance/volumehost", "appliance/wire/volumerpc", "exec/treesync", "exec/writes", "net/lease"},
		"releases":  {"admin/cli/folders", "admin/cli/stackcmd", "admin/compose", "admin/engine/stackapi", "admin/engine/stackcopy", "admin/engine/stackhistory", "admin/engine/stackplan", "admin/engine/stackstate", "admin/mounts", "admin/release"},
		"builder":   {"admin/engine/buildkitapi", "exec/builder"},
		"migration": {"admin/cli/migrate", "appliance/migrateapi"},
		"dashboard": {"admin/dashboard"},
		"history":   {"admin/cli/historycmd", "appliance/history"},
	}
}

// wiring lists the packages that assemble the binary from the core and the additions. Any other core package declares
// an interface for what it needs from an addition. The packages below appliance/parts count too.
func wiring() []string {
	return []string{"appliance", "appliance/features", "appliance/parts", "appliance/program", "admin/engine", "admin/cli"}
}

// top is everything that may lie at the top of the tree, beside dot files.
func top() []string {
	return []string{
		"main.go", "appliance", "store", "exec", "net", "pki", "admin", "packaging", "docs",
		"go.mod", "go.sum", "README.md", "DESIGN.md", "CONTRIBUTING.md", "SECURITY.md", "LICENSE", "Makefile",
		"bin", "skep", // the outputs of make and of go build
	}
}

type listed struct {
	ImportPath, Name, Doc string
	Imports               []string
	GoFiles, CgoFiles     []string
}

// packages lists the packages of the tree. That takes seconds, so the tests share one list.
func packages(t *testing.T) []listed {
	t.Helper()
	if treePackages == nil {
		treePackages = goList(t, "./...")
	}
	return treePackages
}

var treePackages []listed

func goList(t *testing.T, args ...string) (ps []listed) {
	t.Helper()
	args = append([]string{"list", "-buildvcs=false", "-json=ImportPath,Name,Doc,Imports,GoFiles,CgoFiles"}, args...)
	list := exec.CommandContext(t.Context(), "go", args...)
	list.Stderr = t.Output()
	out, err := list.Output()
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

// While a released version is unpacked in bin, its files are incomplete and it has no go.mod yet.
func TestLayout_NothingInBinIsAPackage(t *testing.T) {
	needs.Slow(t)
	t.Chdir(root)
	if err := os.MkdirAll("bin", 0o755); err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("bin", "unpacking") //nolint:usetesting // the place is what is tested
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.WriteFile(path.Join(dir, "half.go"), []byte("pack"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, p := range goList(t, "./...") {
		if within(p.ImportPath, module+"/bin") {
			t.Errorf("%s is listed: go.mod must ignore ./bin", p.ImportPath)
		}
	}
}

// isNoSource reports whether a directory is one that builds, git and npm change while the tests run.
func isNoSource(path string, d fs.DirEntry) bool {
	return d.IsDir() && (path == "bin" || path == ".git" || d.Name() == "node_modules")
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
	t.Chdir(root)
	table := may()
	for _, p := range packages(t) {
		rel := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		from := partOf(table, rel)
		for _, imp := range p.Imports {
			to, ours := strings.CutPrefix(imp, module+"/")
			if !ours || slices.Contains(leaves(), to) {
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

func isAddition(pkg string) bool {
	for _, parts := range additions() {
		if slices.ContainsFunc(parts, func(part string) bool { return within(pkg, part) }) {
			return true
		}
	}
	return false
}

func TestLayout_OnlyWiringImportsAdditions(t *testing.T) {
	t.Chdir(root)
	forTests := regexp.MustCompile(`test(/|$)`)
	for _, p := range packages(t) {
		from := strings.TrimPrefix(p.ImportPath, module+"/")
		if isAddition(from) || slices.Contains(wiring(), from) || path.Dir(from) == "appliance/parts" || forTests.MatchString(from) {
			continue
		}
		for _, imp := range p.Imports {
			if to, ours := strings.CutPrefix(imp, module+"/"); ours && isAddition(to) {
				t.Errorf("the core package %s imports the addition %s: declare an interface instead, and connect it in one of %v", from, to, wiring())
			}
		}
	}
}

func TestLayout_TheDesignNamesTheAdditions(t *testing.T) {
	t.Chdir(root)
	design := sources(t, ".md")["DESIGN.md"]
	_, section, _ := strings.Cut(design, "\n## The core and its additions\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for feature, parts := range additions() {
		for _, part := range parts {
			if !strings.Contains(section, "]("+part+")") {
				t.Errorf("DESIGN.md does not link to %s in the row for %s", part, feature)
			}
		}
	}
}

// folderLevel orders the top folders. No folder imports one of a higher level.
func folderLevel(pkg string) int {
	folder, _, _ := strings.Cut(pkg, "/")
	return map[string]int{"pki": 0, "store": 1, "net": 2, "exec": 2, "admin": 3, "appliance": 4, "packaging": 5, "": 6}[folder]
}

func TestLayout_ImportsPointDown(t *testing.T) {
	t.Chdir(root)
	for _, p := range packages(t) {
		from := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		for _, imp := range p.Imports {
			to, ours := strings.CutPrefix(imp, module+"/")
			switch {
			case !ours:
			case folderLevel(to) > folderLevel(from):
				t.Errorf("%s imports %s, which is above it", p.ImportPath, to)
			case slices.Contains(leaves(), from) && !slices.Contains(leaves(), to):
				t.Errorf("the leaf %s imports %s", from, to)
			}
		}
	}
}

func TestLayout_PackagesSayWhatTheyAreAndHideNoStandardName(t *testing.T) {
	t.Chdir(root)
	std := map[string]bool{}
	for _, p := range goList(t, "std") {
		if !slices.Contains(strings.Split(p.ImportPath, "/"), "internal") && !within(p.ImportPath, "vendor") {
			std[p.Name] = true
		}
	}
	for _, p := range packages(t) {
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
	needs.Slow(t)
	t.Chdir(root)
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, ".") || slices.Contains(top(), name) {
			continue
		}
		t.Errorf("%s does not belong at the top of the tree", name)
	}
}

// There may be a million tasks, so no change may cost a look at all of them.
func TestLayout_FewPlacesReadAllTasks(t *testing.T) {
	t.Chdir(root)
	reasons := map[string]string{
		"admin/engine/swarmapi/tasks.go":           "a list of all",
		"admin/exporter/recorder.go":               "when the change log does not reach back",
		"appliance/manager/allocator/ledger.go":    "the same, and for a new leader",
		"appliance/manager/allocator/withheld.go":  "the same",
		"appliance/manager/anonymous/anonymous.go": "the same",
		"appliance/manager/endpoints/state.go":     "the same",
		"appliance/manager/reaper/reaper.go":       "the same",
		"appliance/manager/scheduler/mirror.go":    "the same",
		"store/fixedip/fixedip.go":                 "a new task with a fixed address",
		"appliance/manager/forecast/simulate.go":   "a forecast that a user has asked for",
		"store/counts.go":                          "a restore",
	}
	scan := regexp.MustCompile(`\bTasks\.(All\(|Ordered\((store\.)?By)`)
	for _, p := range packages(t) {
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
