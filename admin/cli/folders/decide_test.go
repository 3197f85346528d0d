package folders

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/cli/cli/compose/convert"
	mounttypes "github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// world is a project in a folder, and a swarm of the nodes a and b.
type world struct {
	dir string
	// onA are the paths of the node a, relative to the project unless they are absolute.
	onA     []string
	aIsDown bool
	volumes []swarmVolume
	running swarm.ContainerSpec
	// image is that of the running service, if it is not web.
	image string
	// localOnA is the name of a local volume of the node a.
	localOnA string
	// secrets has the labels of the stack's secrets.
	secrets map[string]map[string]string
	// state is what the home of each volume answers, unless silent is set.
	state  filetree.State
	silent error
	// earlier is set if the nodes have format level 4.
	earlier, allowEmpty bool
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

func (w world) plan(t *testing.T, text string) (*Plan, error) {
	t.Helper()
	project, err := compose.Load(compose.Options{
		Files: []compose.Source{{Text: []byte(text)}}, Dir: w.dir, Stack: "s", Specification: true, Variables: map[string]string{},
		ReadFile: func(string, bool) ([]byte, error) { return nil, os.ErrNotExist },
	})
	if err != nil {
		return nil, err
	}
	a := &node{id: "A", name: "a", answered: !w.aIsDown, has: map[string]bool{}}
	for _, path := range w.onA {
		if !filepath.IsAbs(path) {
			path = filepath.Join(w.dir, path)
		}
		a.has[path] = true
	}
	p := &Plan{Project: Project{Project: &project, Dir: w.dir, File: filepath.Join(w.dir, "compose.yaml"), AllowEmpty: w.allowEmpty}}
	p.ask = func(context.Context, string, filetree.Question) (filetree.State, error) { return w.state, w.silent }
	if err = p.findMounts(); err != nil { // before anything is known of the swarm, as in Prepare
		return p, err
	}
	p.swarm = swarmFacts{
		records: map[string]swarmVolume{}, secrets: map[string]swarm.Secret{}, allHaveVersions: !w.earlier, managersShare: !w.earlier,
		nodes: []*node{a, {id: "B", name: "b", answered: true}}, volumes: w.volumes,
		services: map[string]swarm.ServiceSpec{"s_web": {Annotations: swarm.Annotations{Labels: map[string]string{convert.LabelImage: cmp.Or(w.image, "web")}}, TaskTemplate: swarm.TaskSpec{ContainerSpec: &w.running}}},
	}
	for _, v := range w.volumes {
		p.swarm.records[v.name] = v
	}
	for name, labels := range w.secrets {
		p.swarm.secrets[name] = swarm.Secret{Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Labels: labels}}}
	}
	if a.member.Description.Hostname = "a"; !w.earlier {
		a.member.Description.Engine.Labels = object.WithFormat(nil)
	}
	for _, n := range p.swarm.nodes {
		n.member.Status.State, n.member.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
	}
	p.swarm.upToDate, p.swarm.local.Nodes = true, map[string][]string{w.localOnA: {"A"}}
	return p, p.complete(t.Context())
}

// outcome returns the lines, the warnings and the rewritten file, each without its indentation.
func (w world) outcome(t *testing.T, text string) string {
	t.Helper()
	p, err := w.plan(t, text)
	if err != nil {
		return "refused: " + err.Error()
	}
	file, err := compose.Print(p.Config)
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(slices.Concat(p.Lines(), p.Warnings, []string{string(file)}), " ")
	return strings.ReplaceAll(strings.Join(strings.Fields(all), " "), w.dir, "DIR")
}

func web(mounts string) string { return "services:\n  web: {image: web, volumes: [" + mounts + "]}\n" }

func TestPlan_SaysWhatEachMountBecomes(t *testing.T) {
	const other, copies = "  other: {image: other, volumes: ", "x-skep: {./data: {copies: 2}}"
	volumeOf := func(key string) []swarmVolume {
		return []swarmVolume{{name: "old", labels: map[string]string{labelspec.Folder: key}, filled: true}}
	}
	local := swarm.ContainerSpec{Mounts: []mounttypes.Mount{{Source: "s_vol", VolumeOptions: &mounttypes.VolumeOptions{DriverConfig: &mounttypes.Driver{Name: "local"}}}}}
	bound := swarm.ContainerSpec{Mounts: []mounttypes.Mount{{Type: "bind", Source: "/srv/s/data", Target: "/d"}}}
	moved := swarm.ContainerSpec{Mounts: []mounttypes.Mount{{Type: "volume", Source: "old", Target: "/d"}}}
	dir := newFolder(t)
	for _, tt := range []struct {
		world
		text, want string
	}{
		{text: web("./app.conf:/c"), want: "./app.conf at /c travels with the stack, read-only (1 file, 1B) version"},
		{text: web("./init:/docker-entrypoint-initdb.d"), want: "the new volume s_dir.init"},
		{text: web("./data:/d:ro"), want: "travels with the stack, read-only (1 file"},
		{text: web(dir + "/app.conf:/c"), want: "./app.conf at /c travels"},
		{text: web("./none.conf:/c:ro"), want: "./none.conf does not exist, so web gets an empty folder at /c"},
		{text: web("./data:/d"), want: "the new volume s_dir.data, which follows your edits until a task writes to it (2 files"},
		{world: world{earlier: true}, text: web("./data:/d"), want: "the new volume s_dir.data, which is filled once from here (2 files"},
		{text: web("./none:/d"), want: "is the new, empty volume s_dir.none version"},
		{text: web("./kept:/etc/conf.d"), want: "the new volume s_dir.kept"},
		{text: web("./sites:/etc/nginx/conf.d:ro"), want: "travels"},
		{text: web("./app.db:/app.db"), want: "nocopy: true subpath: app.db"},
		{text: web("./open.db:/app.db"), want: "open.db-wal has changes that ./open.db lacks"},
		{text: web("./blank.json:/b"), want: "skep.file: ./blank.json"},
		{text: web("'./{{.Task.Slot}}:/d'"), want: "must exist on the node"},

		// Those who mount the same data see the same data.
		{text: web("./data:/d") + other + "[./data:/d:ro]}", want: "other: ./data at /d is the new volume s_dir.data"},
		{text: web("./data:/d") + other + "[./data:/d]}", want: `skep.shared-with: '{"s_dir.data":["s_other"]}'`},
		{text: web("vol:/d") + other + "[vol:/d:ro]}\nvolumes: {vol: }", want: `skep.shared-with: '{"s_vol":[]}'`},
		{text: web("./data:/d") + "x-skep: {./data: {shared: true}}", want: `skep.shared-with: '{"s_dir.data":["*"]}'`},
		{world: world{earlier: true}, text: web("./data:/d") + other + "[./data:/d]}", want: `driver_opts: shared: "true"`},
		{
			world: world{earlier: true}, text: "services: {web: {image: w, volumes: [vol:/d], deploy: {update_config: {order: start-first}}}}\nvolumes: {vol: }",
			want: "order: stop-first",
		},
		{text: web("./data:/d") + other + "[./data/rows:/r:ro]}", want: "read_only: true volume: nocopy: true subpath: rows"},
		{text: web("./certs:/c:ro") + other + "[./certs/live:/l]}", want: "source: s_dir.certs.live target: /c/live read_only: true"},
		{text: web(".:/app, ./app.conf:/c:ro, ./data:/d"), want: "/c travels with the stack, read-only (1 file, 1B) web: ./data at /d is in the new volume s_dir,"},

		// The user's word.
		{text: web("./data:/d") + "x-skep: {./data: {as: files}}", want: "travels"},
		{text: web("./data:/d:ro") + "x-skep: {data: {copies: 2}}", want: `driver_opts: copies: "2"`},
		{text: web("./data:/d") + "x-skep: {./data: {as: bind}}", want: "is a bind mount of DIR/data, which no node has"},
		{text: web("./data:/d") + "x-skep: {./dat: {as: bind}}", want: "line 3: x-skep../dat: it has no effect: no service mounts"},
		{text: web("./data:/d") + "x-skep: {./data: {as: copy}}", want: `refused: line 3: x-skep../data.as: "copy" is not files, volume or bind`},
		{text: web("./data:/d") + "x-skep: {./data: {as: files, copies: 2}}", want: "it is an option of a volume"},
		{text: "services: {web: {image: w, volumes: [./none:/d], deploy: {mode: global}}}", want: "the local volume s_dir.none of each node"},
		{text: "services: {web: {image: w, volumes: [./data:/d], deploy: {mode: global}}}", want: "travels"},
		{text: "services: {web: {image: w, volumes: [./app.db:/d], deploy: {mode: global}}}", want: "refused: the global service web"},

		// What nodes have stays there.
		{world: world{onA: []string{"data"}}, text: web("./data:/d"), want: "constraints: - node.id!=B"},
		{world: world{onA: []string{"compose.yaml"}}, text: web("./none:/d"), want: "is a bind mount of DIR/none on a"},
		{world: world{onA: []string{"."}}, text: web("./none:/d"), want: "the new, empty volume"},
		{world: world{onA: []string{"compose.yaml"}}, text: web("./app.conf:/c"), want: "travels"},
		{world: world{aIsDown: true}, text: web("./data:/d"), want: "a cannot say which paths it has"},

		{text: web("{type: bind, source: ./none, target: /d, bind: {create_host_path: false}}"), want: "create_host_path: ./none does not exist"},

		// The paths of nodes.
		{world: world{onA: []string{"/srv"}}, text: web("/srv:/d"), want: "constraints: - node.id!=B image: web volumes: - type: bind source: /srv"},
		{text: web("/srv:/d"), want: "is a new, empty folder on a version: \"3.13\" services: web: deploy: placement: constraints: - node.id!=B"},
		{text: web("/run/dbus:/d"), want: "is a new, empty folder on a, b"},
		{world: world{aIsDown: true}, text: web("/srv:/d"), want: "refused: a did not answer"},
		{world: world{onA: []string{"/srv"}}, text: "services: {web: {image: w, volumes: [/srv:/d], deploy: {placement: {constraints: [node.hostname!=a]}}}}", want: "is a new, empty folder on b"},
		{text: web("{type: bind, source: /srv, target: /d, bind: {create_host_path: false}}"), want: "create_host_path: no node has /srv"},
		{text: web("/var/lib/docker/containers:/d:ro"), want: "refused: service web cannot mount /var/lib/docker/containers"},
		{text: web("/etc/timezone:/t:ro"), want: "is left out"},
		{world: world{onA: []string{compose.OwnSocket}}, text: web("/var/run/docker.sock:/s"), want: "source: /run/skep.sock"},

		// Named volumes.
		{text: "services: {x: {image: w, volumes: [xx:/d], deploy: {placement: {constraints: [node.hostname==a]}}}, z: {image: w, volumes: [xx:/x, yy:/y]}," +
			"y: {image: w, volumes: [yy:/d], deploy: {placement: {constraints: [node.hostname!=a]}}}}\nvolumes: {xx: , yy: }", want: "s_xx is a local volume of each node that runs its tasks y, z: s_yy is a local"},
		{text: web("vol:/d") + "volumes: {vol: }", want: "web: s_vol is a new volume of the swarm"},
		{text: web("vol:/d") + "volumes: {vol: {driver: local}}", want: "volumes: vol: {}"},
		{text: web("vol:/d") + "volumes: {vol: {labels: [skep.local=true]}}", want: "s_vol is a local volume"},
		{world: world{running: local, volumes: []swarmVolume{{name: "s_vol"}}}, text: web("vol:/d") + "volumes: {vol: {driver: local}}", want: "s_vol is a volume of the swarm"},
		{world: world{running: local}, text: web("vol:/d") + "volumes: {vol: {driver: local}}", want: "driver: local"},
		{text: "services: {web: {image: w, volumes: [vol:/d], scale: 2}}\nvolumes: {vol: }", want: "s_vol is a local volume of each node"},
		{text: web("vol:/d") + "  jobs: {image: w, volumes: [vol:/d], scale: 2}\nvolumes: {vol: }", want: "so all replicas run on its node and share its files"},
		{text: web("vol:/d") + "  agent: {image: w, volumes: [vol:/d], deploy: {mode: global}}\nvolumes: {vol: }", want: "s_vol is a local volume of each node"},
		{
			text: web("vol:/d") + "  jobs: {image: w, volumes: [vol:/d], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}\nvolumes: {vol: }",
			want: "s_vol is a local volume of each node",
		},
		{world: world{localOnA: "s_vol"}, text: web("vol:/d") + "volumes: {vol: }", want: "only after skep volume adopt s_vol --node a"},
		{world: world{running: moved}, text: web("vol:/d") + "volumes: {vol: {name: old}}", want: "old is a local volume"},
		{text: web("vol:/d") + "volumes: {vol: {external: true}}", want: "refused: the external volume vol does not exist"},
		{world: world{localOnA: "vol"}, text: web("vol:/d") + "volumes: {vol: {external: true}}", want: "constraints: - node.id!=B"},

		// A running stack keeps its mounts, from whichever machine it is deployed.
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: web("./data:/d"), want: "image: web volumes: - type: bind source: /srv/s/data"},
		{world: world{running: bound, aIsDown: true}, text: web("./data:/d"), want: "bind mount of /srv/s/data on a"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: "services: {renamed: {image: web, volumes: [./data:/d]}}", want: "bind mount of /srv/s/data on a"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: web("./data:/d, ./data/x:/x") + copies, want: "/x is in the new volume s_dir.data, which gets the files of /srv/s/data on a"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}, earlier: true}, text: web("./data:/d") + copies, want: "refused: nothing is deployed"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: web("./init:/d"), want: "web has its data at /d in /srv/s/data on a node"},
		{world: world{running: bound}, text: web("./data:/d"), want: "the new volume"},
		{world: world{volumes: volumeOf("./data"), onA: []string{"data"}}, text: web("./data:/d:ro"), want: "is the volume old, which keeps its own files"},
		{world: world{volumes: volumeOf("./data")}, text: web("./data/new:/d"), want: "is in the volume old"},
		{world: world{volumes: volumeOf("./app.conf")}, text: web("./app.conf:/c"), want: "./app.conf is a file now"},
		{world: world{volumes: volumeOf("../data"), running: moved}, text: web("./data:/d"), want: "web has its data at /d in volume old"},
		{world: world{volumes: volumeOf("./data/db")}, text: web("./data:/d"), want: "source: old target: /d/db"},
		{world: world{running: swarm.ContainerSpec{Labels: map[string]string{labelspec.Files: "/c"}}, onA: []string{"app.conf"}}, text: web("./app.conf:/c"), want: "travels"},
	} {
		tt.dir = dir
		if got := tt.outcome(t, tt.text); !strings.Contains(got, tt.want) {
			t.Errorf("%s\n got %s\nwant %s", tt.text, got, tt.want)
		}
	}
}

func TestVolumeName_DiffersForEachKey(t *testing.T) {
	seen := map[string]string{}
	for _, key := range []string{".", "..", "./a", "./a/b", "./a.b", "./a b", "./a-b", "./.a", "../a", "~/a", "/a", "./ä", "./ö", "./" + strings.Repeat("a", 300)} {
		name := volumeName("s", key)
		if seen[name] != "" || len(name) > 200 || volumes.CheckName(name) != nil {
			t.Errorf("%s gets the name %s, and so does %q", key, name, seen[name])
		}
		seen[name] = key
	}
}

func TestParts_ChangeOnlyWithTheFiles(t *testing.T) {
	w := world{dir: newFolder(t)}
	parts := func() string {
		p, err := w.plan(t, web("./init:/i:ro"))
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
	p, err := w.plan(t, web(".:/app, ./new/deep:/n, ./certs:/c")+"x-skep: {./certs: {copies: 2}}")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	err = p.contentOf(p.volumes[0]).walk(func(h *tar.Header, _ string) error {
		names = append(names, h.Name)
		return nil
	})
	const want = ". app.conf app.db blank.json certs data data/.git data/.git/HEAD data/rows init init/1.sql kept kept/.gitkeep open.db open.db-wal sites sites/site.conf.template new new/deep"
	if got := strings.Join(names, " "); got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}
