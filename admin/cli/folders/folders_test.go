package folders

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	volumetypes "github.com/moby/moby/api/types/volume"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/needs"
)

// world is a project in a folder, and a swarm that may run its service web.
type world struct {
	dir     string
	known   api.StackSwarm
	secrets map[string]swarm.Secret
	// state is what the home of each volume answers, unless silent is set.
	state  filetree.State
	silent error
}

func newFolder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"app.conf": "a", "app.db": "a", "blank.json": "", "data/rows": "a", "data/.git/HEAD": "a", "init/1.sql": "a",
		"kept/.gitkeep": "", "open.db": "a", "open.db-wal": "a", "certs/own.pem": "a", ".git/HEAD": "a",
		"sites/site.conf.template": "a",
	} {
		put(t, filepath.Join(dir, name), []byte(text))
	}
	return dir
}

func put(t *testing.T, name string, data []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func web(mounts string) string { return "services:\n  web: {image: web, volumes: [" + mounts + "]}\n" }

func (w world) plan(t *testing.T, text string) (*Plan, *compose.Project, error) {
	t.Helper()
	project, err := compose.Load(compose.Options{
		Files: []compose.Source{{Text: []byte(text)}}, Dir: w.dir, Stack: "s", Specification: true,
		ReadFile: func(string, bool) ([]byte, error) { return nil, os.ErrNotExist },
	})
	in := mounts.Input{Project: &project, Checkout: mounts.Checkout{Dir: w.dir}, Swarm: mounts.NewSwarm("s", &w.known)}
	in.Swarm.Secrets = w.secrets
	if err != nil || lookAtCheckout(&in) != nil {
		t.Fatal(err)
	}
	p, err := plan(t.Context(), in, func(context.Context, string, filetree.Question) (filetree.State, error) { return w.state, w.silent }, onThisMachine)
	return p, &project, err
}

// outcome returns all that a deploy would print.
func (w world) outcome(t *testing.T, text string) string {
	t.Helper()
	p, project, err := w.plan(t, text)
	if err != nil {
		return "refused: " + err.Error()
	}
	return strings.Join(slices.Concat(p.News, p.Withheld, p.Remedies, project.Warnings.OnceFirst().Texts()), "\n")
}

// deployed returns the world after a deploy.
func (w world) deployed(t *testing.T, text string) world {
	t.Helper()
	p, project, err := w.plan(t, text)
	if err != nil {
		t.Fatal(err)
	}
	file, _ := compose.Print(project.Config) // the next step fails, too
	objects, err := compose.ReadObjects(t.Context(), "s", api.StackRequest{Compose: string(file)})
	if err != nil {
		t.Fatal(err)
	}
	w.known = api.StackSwarm{Services: map[string]swarm.ServiceSpec{"s_web": objects.Services[0]}}
	w.secrets = map[string]swarm.Secret{}
	for name, labels := range p.parts.labels {
		w.secrets[name] = swarm.Secret{Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Labels: labels}}}
	}
	for _, v := range p.volumes {
		w.state = filetree.State{Given: v.here.version, Version: v.here.version, Since: time.Now().Add(time.Minute)}
		w.known.Volumes = []volumetypes.Volume{{Name: v.Name, Labels: v.PathLabels(), CreatedAt: w.state.Since.Format(time.RFC3339)}}
	}
	return w
}

func (w world) restarts(t *testing.T, text string) bool {
	t.Helper()
	return len(api.DiffSpecs(w.known.Services["s_web"], w.deployed(t, text).known.Services["s_web"])) > 0
}

func edit(t *testing.T, name string) {
	t.Helper()
	put(t, name, []byte("b"))
	if err := os.Chtimes(name, time.Time{}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
}

func TestRule6_EditsArriveOrAreNamed(t *testing.T) {
	needs.Slow(t)
	file, one := web("./init:/d"), []string{"1.sql"}
	merges := func(c filetree.Change) func(*world) {
		c.Guarded = true
		return func(w *world) { w.state.Version, w.state.Change = "", &c }
	}
	unguarded := func(c filetree.Change) func(*world) {
		return func(w *world) {
			put(t, w.dir+"/.gitignore", []byte("vendor"))
			w.state.Version, w.state.Change = "", &c
		}
	}
	unversioned := func(w *world) {
		c := w.known.Services["s_web"].TaskTemplate.ContainerSpec
		c.Labels, c.Secrets = map[string]string{api.StackLabel: "s"}, nil
		w.state.Given, w.state.Since = "", time.Time{}
	}
	for name, tt := range map[string]struct {
		change           func(*world)
		edited, restarts bool
		want             string
	}{
		"unedited":                 {change: func(*world) {}},
		"missing here":             {change: func(w *world) { _ = os.RemoveAll(w.dir + "/init") }},
		"edited":                   {change: merges(filetree.Change{Place: one}), edited: true, restarts: true, want: "which gets your changes: 1.sql"},
		"in conflict":              {change: merges(filetree.Change{Conflicts: one}), edited: true, want: "changes to ./init are not deployed, because tasks have changed the same files: 1.sql"},
		"ignored":                  {change: merges(filetree.Change{LeftOut: one}), edited: true, want: "match .gitignore are not uploaded: 1.sql"},
		"ignored code":             {change: merges(filetree.Change{LeftOut: one, Stale: one}), edited: true, want: "were not updated: 1.sql"},
		"removed":                  {change: merges(filetree.Change{Remove: one}), edited: true, restarts: true, want: "removed: 1.sql"},
		"spared":                   {change: merges(filetree.Change{Spared: one}), edited: true, want: "because its tasks may need them: 1.sql"},
		"1.1.0 removes an upload":  {change: unguarded(filetree.Change{Remove: []string{"a.jpg"}}), edited: true, want: "runs an older version of Skep"},
		"an earlier node":          {change: func(*world) {}, edited: true, restarts: true, want: "which gets your changes"},
		"an earlier node, written": {change: func(w *world) { w.state.Version = "written" }, edited: true, want: "runs an older version of Skep: 1.sql"},
		"without a version":        {change: unversioned},
		"no answer":                {change: func(w *world) { w.silent = errors.New("down") }, edited: true, restarts: true, want: "which gets your changes"},
		"no answer, no version":    {change: func(w *world) { unversioned(w); w.silent = errors.New("down") }, edited: true, want: "(down): 1.sql"},
		"too large by now":         {change: func(w *world) { putHuge(t, w.dir+"/init/huge") }, edited: true, want: "too large to upload"},
	} {
		w := world{dir: newFolder(t)}.deployed(t, file)
		tt.change(&w)
		if tt.edited {
			edit(t, w.dir+"/init/1.sql")
		}
		got := w.outcome(t, file)
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" || strings.Contains(got, "volume cp") || w.restarts(t, file) != tt.restarts {
			t.Errorf("%s: restarts is %v, and it says: %s", name, w.restarts(t, file), got)
		}
	}
}

func putHuge(t *testing.T, name string) {
	t.Helper()
	put(t, name, nil)
	if err := os.Truncate(name, filetree.MaxSize+1); err != nil {
		t.Fatal(err)
	}
}

func TestVersion_TravelsWithoutLargeIgnoredFiles(t *testing.T) {
	w := world{dir: newFolder(t)}
	put(t, w.dir+"/.gitignore", []byte("# data\r\n/init/uploads/\r\n"))
	put(t, w.dir+"/init/cache/.gitignore", []byte("*\n!.gitignore\n"))
	put(t, w.dir+"/init/.gitignore", []byte("vendor"))
	put(t, w.dir+"/init/vendor/lib", []byte("a"))
	putHuge(t, w.dir+"/init/uploads/film")
	putHuge(t, w.dir+"/init/cache/page")
	p, _, err := w.plan(t, web("./init:/d"))
	if err != nil {
		t.Fatal(err)
	}
	scan, err := filetree.ScanTree(p.parts.unsent[p.Unsent()[0]], p.volumes[0].here.version, nil, nil)
	m := scan.Manifest
	if got := slices.Sorted(maps.Keys(m.Sums)); err != nil || !slices.Equal(got, []string{".gitignore", "1.sql", "cache/.gitignore", "vendor/lib"}) || !m.Ignore.Matcher()("uploads/new", false) {
		t.Errorf("the node gets %v with the rules %v: %v", got, m.Ignore, err)
	}
	if p.volumes[0].size.files != 6 {
		t.Errorf("the first copy has only %s", p.volumes[0].size.describe())
	}
}

func TestVersion_NamesLibrariesThatAreTooLarge(t *testing.T) {
	w := world{dir: newFolder(t)}.deployed(t, web("./init:/d"))
	put(t, w.dir+"/.gitignore", []byte("vendor"))
	putHuge(t, w.dir+"/init/vendor/huge")
	edit(t, w.dir+"/init/vendor/lib")
	if got := w.outcome(t, web("./init:/d")); !strings.Contains(got, "./init/vendor changed but was not deployed") {
		t.Errorf("got %s", got)
	}
	if got := w.outcome(t, web("./init:/d, /d/vendor")); strings.Contains(got, "not deployed") {
		t.Errorf("with a volume over it: %s", got)
	}
}

func TestVersion_NamesLibrariesThatACopyOfANodesFolderLacks(t *testing.T) {
	w := world{dir: newFolder(t)}.deployed(t, web("./init:/d"))
	put(t, w.dir+"/.gitignore", []byte("vendor"))
	edit(t, w.dir+"/init/vendor/lib")
	w.known.Volumes[0].Labels[labelspec.From] = "a:/srv/init"
	w.state.Change = &filetree.Change{Guarded: true, LeftOut: []string{"vendor/lib"}}
	for mounts, want := range map[string]int{"./init:/d": 1, "./init:/d, /d/vendor": 0} {
		if p, _, err := w.plan(t, web(mounts)); err != nil || len(p.Withheld) != want {
			t.Errorf("%s: got %+v (%v)", mounts, p, err)
		}
	}
}

func TestVersion_NamesLibrariesNextToAStaleFile(t *testing.T) {
	w := world{dir: newFolder(t)}.deployed(t, web("./init:/d"))
	put(t, w.dir+"/.gitignore", []byte("vendor\n.env"))
	edit(t, w.dir+"/init/vendor/lib")
	w.state.Change = &filetree.Change{Guarded: true, LeftOut: []string{".env", "vendor/lib"}, Stale: []string{".env"}}
	if got := w.outcome(t, web("./init:/d")); !strings.Contains(got, "libraries in ./init changed but were not deployed") {
		t.Errorf("got %s", got)
	}
}

func TestPlan_RefusesAHugeGitignore(t *testing.T) {
	w := world{dir: newFolder(t)}
	putHuge(t, w.dir+"/.gitignore")
	for _, mount := range []string{"./init:/d", "./init:/d:ro"} {
		if got := w.outcome(t, web(mount)); !strings.Contains(got, ".gitignore is too large") {
			t.Errorf("%s: got %s", mount, got)
		}
	}
}

func TestFiles_AreTheSameWithAnotherUmask(t *testing.T) {
	file, dir := web("./init:/i:ro, ./app.conf:/c, ./sites:/s"), newFolder(t)
	checkOut := func(mask fs.FileMode) {
		err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, _ error) error {
			if d.IsDir() {
				return os.Chmod(name, 0o777&^mask)
			}
			return os.Chmod(name, 0o666&^mask)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	checkOut(0o002)
	w := world{dir: dir}.deployed(t, file)
	for _, mask := range []fs.FileMode{0, 0o027, 0o077, 0o022} {
		if checkOut(mask); w.restarts(t, file) {
			t.Errorf("the umask %03o restarts the service", mask)
		}
	}
	if err := os.Chmod(dir+"/app.conf", 0o600); err != nil || !w.restarts(t, file) {
		t.Errorf("a chmod does not arrive: %v", err)
	}
}

func TestPlan_RefusesADatabaseWithoutItsLog(t *testing.T) {
	if got := (world{dir: newFolder(t)}).outcome(t, web("./open.db:/app.db")); !strings.Contains(got, "open.db-wal has changes that are not in ./open.db yet") {
		t.Error(got)
	}
}

func TestFiles_AreTheSameInAColleaguesCheckout(t *testing.T) {
	needs.Root(t)
	file := web("./init:/d:ro")
	w := world{dir: newFolder(t)}.deployed(t, file)
	same := func(owned ...string) bool {
		for _, name := range owned {
			if err := os.Chown(filepath.Join(w.dir, name), 1000+len(owned), 1000); err != nil {
				t.Fatal(err)
			}
		}
		return !w.restarts(t, file)
	}
	if !same(".", "init", "init/1.sql") {
		t.Error("the owner of the checkout has changed the files")
	}
	if same("init/1.sql") {
		t.Error("a private file was given to another user, and that does not arrive")
	}
}

func TestParts_ChangeOnlyWithTheFiles(t *testing.T) {
	w := world{dir: newFolder(t)}
	parts := func() string {
		p, _, err := w.plan(t, web("./init:/i:ro"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(p.Unsent(), " ")
	}
	file, first := filepath.Join(w.dir, "init/1.sql"), parts()
	put(t, filepath.Join(w.dir, "init/.git/HEAD"), nil)
	if err := os.Chtimes(file, time.Time{}, time.Unix(1, 0)); err != nil || parts() != first {
		t.Errorf("a time or .git has changed the parts: %v", err)
	}
	if err := os.Chmod(file, 0o700); err != nil || parts() == first {
		t.Errorf("a mode has not changed the parts: %v", err)
	}
}

func TestPlan_NamesTheLargestFilesBeyondALimit(t *testing.T) {
	needs.Slow(t)
	w := world{dir: newFolder(t)}
	noise := make([]byte, filetree.MaxPacked)
	_, _ = rand.Read(noise)
	put(t, filepath.Join(w.dir, "certs/noise"), noise)
	if err := os.Truncate(filepath.Join(w.dir, "init/1.sql"), filetree.MaxSize+1); err != nil {
		t.Fatal(err)
	}
	for mount, want := range map[string]string{"./init:/i:ro": "init/1.sql (134.2MB)", "./certs:/c:ro": "certs/noise (33.55MB), "} {
		if got := w.outcome(t, web(mount)); !strings.Contains(got, "The largest are "+filepath.Join(w.dir, want)) {
			t.Errorf("got %.300s", got)
		}
	}
}

func TestContent_HasAllThatTheMountsNeed(t *testing.T) {
	w := world{dir: newFolder(t)}
	put(t, filepath.Join(w.dir, "open.db-wal"), nil) // a running database is refused
	p, _, err := w.plan(t, web(".:/app, ./new/deep:/n, ./certs:/c")+"x-skep: {./certs: {copies: 2}}")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	err = p.volumes[0].content.walk(func(h *tar.Header, _ string) error {
		names = append(names, h.Name)
		return nil
	})
	const want = ". app.conf app.db blank.json certs data data/.git data/.git/HEAD data/rows init init/1.sql kept kept/.gitkeep open.db open.db-wal sites sites/site.conf.template new new/deep"
	if got := strings.Join(names, " "); got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestRule7_NewVolumesAreFilledBeforeTheRelease(t *testing.T) {
	w := world{dir: newFolder(t), known: api.StackSwarm{Nodes: []swarm.Node{{Spec: swarm.NodeSpec{Role: swarm.NodeRoleManager}}}}}
	p, _, err := w.plan(t, web("./data:/d, vol:/v")+"volumes: {vol: }")
	if err != nil {
		t.Fatal(err)
	}
	if early := len(p.unfilled(false)); early != 2 || p.Pending() {
		t.Errorf("%d are filled first, and the release waits for %v", early, p.Awaited())
	}
}

func TestRule5_AFreshCloneDoesNotStripIgnoredFiles(t *testing.T) {
	checkout := func(files ...string) string {
		dir := t.TempDir()
		put(t, filepath.Join(dir, ".gitignore"), []byte("\ufeffvendor/\r\n*.js\r\n__pycache__\r\n"))
		put(t, filepath.Join(dir, ".git/info/exclude"), []byte("config.php"))
		for _, name := range append(files, "index.php") {
			put(t, filepath.Join(dir, "site", name), []byte("a"))
		}
		return dir
	}
	file := web("'./site:/site:ro'")
	w := world{dir: checkout("vendor/lib", "config.php", "app.1.js", "__pycache__/a", "old.php")}
	first, _, _ := w.plan(t, file)
	w = w.deployed(t, file)
	w.known.Decided.Mounts = first.Decisions
	if w.dir = checkout(); !strings.Contains(w.outcome(t, file), "in this checkout: app.1.js, config.php, vendor.") {
		t.Errorf("a fresh clone: %s", w.outcome(t, file))
	}
	if w.dir = checkout("vendor/other", "config.php", "app.2.js"); strings.Contains(w.outcome(t, file), "refused") {
		t.Errorf("another build: %s", w.outcome(t, file))
	}
}

func TestPlan_RefusesTheFilesOfARunningDatabase(t *testing.T) {
	for _, tt := range []struct {
		file, text, beside string
		refused            bool
	}{
		{file: "pgdata/postmaster.pid", text: "1", beside: "pgdata/PG_VERSION", refused: true},
		{file: "app.db-wal", text: "a", beside: "app.db", refused: true},
		{file: "ibtmp1", text: "a", beside: "ibdata1", refused: true},
		{file: "mongod.lock", text: "1", beside: "WiredTiger", refused: true},
		{file: "mongod.lock", beside: "WiredTiger"},
		{file: "archive-wal", text: "a", beside: "restore"},
		{file: "yarn.lock", text: "a", beside: "yarn"},
	} {
		w := world{dir: newFolder(t)}
		put(t, filepath.Join(w.dir, "data", tt.file), []byte(tt.text))
		put(t, filepath.Join(w.dir, "data", tt.beside), []byte("1"))
		if got := w.outcome(t, web("./data:/d")); strings.HasPrefix(got, "refused") != tt.refused {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
