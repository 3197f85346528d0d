package mounts

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pagetest"
	"skep/store/volumes"
)

var update = flag.Bool("update", false, "rewrite the tables of the manual")

func tableOf[Facts any](subject string, rules []rule[Facts]) string {
	lines := []string{pagetest.Header(subject, "It becomes")}
	for _, r := range rules {
		lines = append(lines, pagetest.Row(r.when, r.then))
	}
	return strings.Join(lines, "")
}

func TestReference_IsCurrent(t *testing.T) {
	parts := map[string]string{"paths": tableOf("If the path", pathRules()), "named": tableOf("If the named volume", namedRules())}
	pagetest.Check(t, "../../docs/folders.md", parts, *update)
}

const dir = "/DIR"

// world is a checkout in dir, and a swarm of the nodes a and b with the service web.
type world struct {
	// lacks is a path that the checkout does not have.
	lacks string
	// onA are the paths of the node a, relative to the project unless they are absolute. localOnA is its local volume.
	onA      []string
	localOnA string
	aIsDown  bool
	volumes  []volume.Volume
	content  Content
	decided  []object.MountDecision
	running  swarm.ContainerSpec
	// image is that of the running service, if it is not web.
	image                 string
	allowEmpty, stackFile bool
}

func (w world) known() *api.StackSwarm {
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &w.running}}
	spec.Labels = map[string]string{convert.LabelImage: cmp.Or(w.image, "web")}
	known := &api.StackSwarm{Services: map[string]swarm.ServiceSpec{"s_web": spec}, Volumes: w.volumes}
	known.Decided = object.Decisions{ReadAs: object.ComposeProject, Mounts: w.decided}
	known.Holders = func([]string) api.VolumeHolders {
		return api.VolumeHolders{Nodes: map[string][]string{w.localOnA: {"A"}}}
	}
	for _, name := range []string{"a", "b"} {
		n := swarm.Node{ID: strings.ToUpper(name), Spec: swarm.NodeSpec{Role: "manager", Availability: "active"}, Status: swarm.NodeStatus{State: "ready"}}
		n.Description.Hostname = name
		n.Description.Engine.Labels = object.WithFormat(nil)
		known.Nodes = append(known.Nodes, n)
	}
	return known
}

func (w world) checkout() Checkout {
	file, folder := Entry{Exists: true}, Entry{Exists: true, Dir: true}
	c := Checkout{Dir: dir, File: dir + "/compose.yaml", Entries: map[string]Entry{}}
	for name, e := range map[string]Entry{
		".": folder, "data": folder, "init": folder, "certs": folder, "sites": folder, "kept": {Exists: true, Dir: true, Empty: true},
		"app.conf": file, "app.db": file, "data/rows": file, "blank.json": {Exists: true, Empty: true},
	} {
		if name != w.lacks {
			c.Entries[filepath.Join(dir, name)] = e
		}
	}
	return c
}

// plan decides, does the part of a client, and rewrites the project.
func (w world) plan(text string) (in Input, p Plan, _ error) {
	project, err := compose.Load(compose.Options{
		Files: []compose.Source{{Text: []byte(text)}}, Dir: dir, Stack: "s", Specification: !w.stackFile, Variables: map[string]string{},
		ReadFile: func(string, bool) ([]byte, error) { return nil, os.ErrNotExist },
	})
	if err != nil {
		return in, p, err
	}
	in = Input{Project: &project, Checkout: w.checkout(), Swarm: NewSwarm("s", w.known()), AllowEmpty: w.allowEmpty}
	in.Swarm.Local = w.known().Holders(nil)
	a, b := in.Swarm.Nodes[0], in.Swarm.Nodes[1]
	a.Answered, b.Answered = !w.aIsDown, true
	a.Paths.Existing = slices.DeleteFunc(Probes(in), func(path string) bool {
		return !slices.Contains(w.onA, path) && !slices.Contains(w.onA, cmp.Or(Below(path, dir), "."))
	})
	if p, err = Decide(in); err != nil {
		return in, p, err
	}
	for _, m := range p.Paths {
		if !m.Kept {
			m.Parts, m.Size = []string{volumeName("part", m.Key)}, "SIZE"
		}
		if m.Folder != nil && m.Here.Exists {
			m.Folder.Size = "SIZE"
		}
	}
	Rewrite(in, p)
	return in, p, nil
}

// outcome returns the losses or else the lines, the warnings and the rewritten file, without indentation.
func (w world) outcome(t *testing.T, text string) string {
	t.Helper()
	in, p, err := w.plan(text)
	if err != nil {
		return "refused: " + err.Error()
	}
	if losses := Losses(in, p, func(string) Content { return w.content }); len(losses) > 0 {
		return "loses: " + strings.Join(losses, "; ")
	}
	file, err := compose.Print(in.Project.Config)
	if err != nil {
		t.Fatal(err)
	}
	lines, _ := p.Lines(in)
	return strings.Join(strings.Fields(strings.Join(slices.Concat(lines, in.Project.Warnings.Texts(), []string{string(file)}), " ")), " ")
}

func web(mounts string) string { return "services:\n  web: {image: web, volumes: [" + mounts + "]}\n" }

func TestDecide_SaysWhatEachMountBecomes(t *testing.T) {
	const other, copies = "  other: {image: other, volumes: ", "x-skep: {./data: {copies: 2}}"
	volumeOf := func(key string) []volume.Volume {
		return []volume.Volume{{Name: "old", Labels: map[string]string{labelspec.Folder: key, api.StackLabel: "s"}}}
	}
	local := swarm.ContainerSpec{Mounts: []mount.Mount{{Source: "s_vol", VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: "local"}}}}}
	bound := swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "bind", Source: "/srv/s/data", Target: "/d"}}}
	moved := swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "old", Target: "/d"}}}
	for _, tt := range []struct {
		world
		text, want string
	}{
		{text: web("./app.conf:/c"), want: "./app.conf at /c is uploaded with the stack, read-only (SIZE) version"},
		{text: web("./init:/docker-entrypoint-initdb.d"), want: "the new volume s_dir.init"},
		{text: web("./data:/d:ro"), want: "is uploaded with the stack, read-only"},
		{text: web(dir + "/app.conf:/c"), want: "./app.conf at /c is uploaded with the stack"},
		{text: web("./none.conf:/c:ro"), want: "./none.conf does not exist, so web gets an empty directory at /c"},
		{text: web("./data:/d"), want: "the new volume s_dir.data"},
		{text: web("./none:/d"), want: "is the new, empty volume s_dir.none version"},
		{text: web("./kept:/etc/conf.d"), want: "the new volume s_dir.kept"},
		{text: web("./sites:/etc/nginx/conf.d:ro"), want: "is uploaded with the stack"},
		{text: web("./app.db:/app.db"), want: "nocopy: true subpath: app.db"},
		{text: web("./blank.json:/b"), want: "skep.file: ./blank.json"},
		{text: web("'./{{.Task.Slot}}:/d'"), want: "must exist on the node"},

		// Those who mount the same data see the same data.
		{text: web("./data:/d") + other + "[./data:/d:ro]}", want: "other: ./data at /d is the new volume s_dir.data"},
		{text: web("./data:/d") + other + "[./data:/d]}", want: `skep.shared-with: '{"s_dir.data":["s_other"]}'`},
		{text: web("vol:/d") + other + "[vol:/d:ro]}\nvolumes: {vol: }", want: `skep.shared-with: '{"s_vol":[]}'`},
		{text: web("./data:/d") + "x-skep: {./data: {shared: true}}", want: `skep.shared-with: '{"s_dir.data":["*"]}'`},
		{text: web("./data:/d") + other + "[./data/rows:/r:ro]}", want: "read_only: true volume: nocopy: true subpath: rows"},
		{text: web("./certs:/c:ro") + other + "[./certs/live:/l]}", want: "source: s_dir.certs.live target: /c/live read_only: true"},
		{text: web(".:/app, ./app.conf:/c:ro, ./data:/d"), want: "/c is uploaded with the stack, read-only (SIZE) web: ./data at /d is in the new volume s_dir,"},

		// The user's word.
		{text: web("./data:/d") + "x-skep: {./data: {as: files}}", want: "is uploaded with the stack"},
		{text: web("./data:/d:ro") + "x-skep: {data: {copies: 2}}", want: `driver_opts: copies: "2"`},
		{text: web("./data:/d") + "x-skep: {./data: {as: bind}}", want: "is a bind mount of /DIR/data, which no node has"},
		{text: web("./data:/d") + "x-skep: {./dat: {as: bind}}", want: `line 3: x-skep["./dat"]: it has no effect: no service mounts`},
		{text: web("./data:/d") + "x-skep: {./data: {as: copy}}", want: `refused: line 3: x-skep["./data"].as: "copy" is not files, volume or bind`},
		{text: web("./data:/d") + "x-skep: {./data: {as: files, copies: 2}}", want: "this option applies only to a volume"},
		{text: "services: {web: {image: w, volumes: [./none:/d], deploy: {mode: global}}}", want: "the local volume s_dir.none on each node"},
		{text: "services: {web: {image: w, volumes: [./data:/d], deploy: {mode: global}}}", want: "is uploaded with the stack"},
		{text: "services: {web: {image: w, volumes: [./app.db:/d], deploy: {mode: global}}}", want: "refused: the global service web"},

		// What nodes have stays there.
		{world: world{onA: []string{"data"}}, text: web("./data:/d"), want: "constraints: - node.id!=B"},
		{world: world{onA: []string{"compose.yaml"}}, text: web("./none:/d"), want: "is a bind mount of /DIR/none on a"},
		{world: world{onA: []string{"."}}, text: web("./none:/d"), want: "the new, empty volume"},
		{world: world{onA: []string{"compose.yaml"}}, text: web("./app.conf:/c"), want: "is uploaded with the stack"},
		{world: world{aIsDown: true}, text: web("./data:/d"), want: "cannot check which paths exist on a."},

		{text: web("{type: bind, source: ./none, target: /d, bind: {create_host_path: false}}"), want: "create_host_path: ./none does not exist"},

		// The paths of nodes.
		{world: world{onA: []string{"/srv"}}, text: web("/srv:/d"), want: "constraints: - node.id!=B image: web volumes: - type: bind source: /srv"},
		{text: web("/srv:/d"), want: "is a new, empty directory on a version: \"3.13\" services: web: deploy: placement: constraints: - node.id!=B"},
		{text: web("/run/dbus:/d"), want: "is a new, empty directory on a, b"},
		{world: world{aIsDown: true}, text: web("/srv:/d"), want: "refused: node a did not respond"},
		{world: world{onA: []string{"/srv"}}, text: "services: {web: {image: w, volumes: [/srv:/d], deploy: {placement: {constraints: [node.hostname!=a]}}}}", want: "is a new, empty directory on b"},
		{text: web("{type: bind, source: /srv, target: /d, bind: {create_host_path: false}}"), want: "create_host_path: no node has /srv"},
		{text: web("/var/lib/docker/containers:/d:ro"), want: "refused: service web cannot mount /var/lib/docker/containers"},
		{text: web("/etc/timezone:/t:ro"), want: "is not mounted"},
		{world: world{onA: []string{compose.OwnSocket}}, text: web("/var/run/docker.sock:/s"), want: "source: /run/skep.sock"},

		// Named volumes.
		{text: "services: {x: {image: w, volumes: [xx:/d], deploy: {placement: {constraints: [node.hostname==a]}}}, z: {image: w, volumes: [xx:/x, yy:/y]}," +
			"y: {image: w, volumes: [yy:/d], deploy: {placement: {constraints: [node.hostname!=a]}}}}\nvolumes: {xx: , yy: }", want: "s_xx is a local volume on each node that runs its tasks y, z: s_yy is a local"},
		{text: web("vol:/d") + "volumes: {vol: }", want: "web: s_vol is a new swarm volume"},
		{text: web("vol:/d") + "volumes: {vol: {driver: local}}", want: "volumes: vol: {}"},
		{text: web("vol:/d") + "volumes: {vol: {labels: [skep.local=true]}}", want: "s_vol is a local volume"},
		{world: world{running: local, volumes: []volume.Volume{{Name: "s_vol"}}}, text: web("vol:/d") + "volumes: {vol: {driver: local}}", want: "s_vol is a swarm volume"},
		{world: world{running: local}, text: web("vol:/d") + "volumes: {vol: {driver: local}}", want: "driver: local"},
		{text: "services: {web: {image: w, volumes: [vol:/d], scale: 2, ports: [{target: 1, published: 1, mode: host}]}}\nvolumes: {vol: }", want: "s_vol is a local volume on each node"},
		{text: web("vol:/d") + "  jobs: {image: w, volumes: [vol:/d], scale: 2}\nvolumes: {vol: }", want: "so all replicas run on its node and share its files"},
		{text: web("vol:/d") + "  agent: {image: w, volumes: [vol:/d], deploy: {mode: global}}\nvolumes: {vol: }", want: "s_vol is a local volume on each node"},
		{
			text: web("vol:/d") + "  jobs: {image: w, volumes: [vol:/d], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}\nvolumes: {vol: }",
			want: "s_vol is a local volume on each node",
		},
		{world: world{localOnA: "s_vol"}, text: web("vol:/d") + "volumes: {vol: }", want: "run 'skep volume adopt s_vol --node a'"},
		{world: world{running: moved}, text: web("vol:/d") + "volumes: {vol: {name: old}}", want: "old is a local volume"},
		{text: web("vol:/d") + "volumes: {vol: {external: true}}", want: "refused: the external volume vol does not exist"},
		{world: world{localOnA: "vol"}, text: web("vol:/d") + "volumes: {vol: {external: true}}", want: "constraints: - node.id!=B"},

		// A running stack keeps its mounts, from whichever machine it is deployed.
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: web("./data:/d"), want: "image: web volumes: - type: bind source: /srv/s/data"},
		{world: world{running: bound, aIsDown: true}, text: web("./data:/d"), want: "bind mount of /srv/s/data on a"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: "services: {renamed: {image: web, volumes: [./data:/d]}}", want: "bind mount of /srv/s/data on a"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: web("./data:/d, ./data/x:/x") + copies, want: "/x is in the new volume s_dir.data, which gets the files of /srv/s/data on a"},
		{world: world{running: bound, onA: []string{"/srv/s/data"}}, text: web("./init:/d"), want: "web has its data at /d in /srv/s/data on a node"},
		{world: world{running: bound}, text: web("./data:/d"), want: "the new volume"},
		{world: world{volumes: volumeOf("./data"), onA: []string{"data"}}, text: web("./data:/d:ro"), want: "is the volume old"},
		{world: world{volumes: volumeOf("./data")}, text: web("./data/new:/d"), want: "is in the volume old"},
		{world: world{volumes: volumeOf("../data"), running: moved}, text: web("./data:/d"), want: "web has its data at /d in volume old"},
		{world: world{volumes: volumeOf("./data/db")}, text: web("./data:/d"), want: "source: old target: /d/db"},
	} {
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
