package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/needs"
)

func TestLoad_RunsServicesAsComposeDoes(t *testing.T) {
	needs.Slow(t)
	const subnet = "\nnetworks: {default: {ipam: {config: [subnet: 172.28.0.0/24]}}}"
	runs := func(image string, mounts ...mount.Mount) *swarm.ServiceSpec {
		spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: mounts}}}
		spec.Labels = map[string]string{convert.LabelImage: image}
		return spec
	}
	kept := mount.Mount{Type: "volume", Source: "s_a_anon.data.{{.Task.Slot}}", Target: "/data"}
	for _, tt := range []struct {
		services  string
		running   *swarm.ServiceSpec
		want, not string
	}{
		{services: "a: {image: web}", want: "skep.health: report restart_policy: condition: on-failure", not: "volumes"},
		{services: "a: {image: web}", running: runs("web"), want: "labels: skep.compose: \"true\" image"},
		{services: "a: {image: web, restart: always}", want: "condition: any"},
		{services: "a: {image: web, scale: 2}", not: "skep.health"},
		{services: "a: {image: web, deploy: {labels: [skep.http.host=a.example]}}", not: "skep.health"},
		{services: "a: {image: web, deploy: {labels: [skep.health=enforce]}}", want: "skep.health: enforce"},
		{services: "a: {image: web}, b: {image: web, depends_on: [a]}", want: "skep.after: a skep.after.started: a"},
		{services: "a: {image: web}, b: {image: web, links: [a], depends_on: {a: {condition: service_healthy}}}", want: "skep.after: a", not: "started"},

		{
			services: `a: {image: web, post_start: [{command: 'a "b c"', user: 0, privileged: "true", working_dir: /w, environment: {N: 1}}]}`,
			want:     `[{"command":["a","b c"],"user":"0","privileged":true,"working_dir":"/w","environment":["N=1"]}]`,
		},
		{services: "a: {image: web, pre_stop: [command: [a], command: b]}", want: `skep.pre-stop: '[{"command":["a"]},{"command":["b"]}]'`},
		{services: "a: {image: web, pre_stop: stop.sh}", want: "services.a.pre_stop: expected a list of hooks"},
		{services: "a: {image: web, pre_stop: [user: root]}", want: "services.a.pre_stop: hook 1: it needs a command"},
		{services: "a: {image: web, pre_stop: [{command: a, workdir: /}]}", want: "services.a.pre_stop.workdir: unknown key"},
		{services: "a: {image: web, pre_stop: [{command: a, working_dir: w}]}", want: "must be an absolute path"},

		{services: "a: {image: web, volumes: [{type: image, source: site, target: /s, image: {subpath: www}}]}", want: "source: site target: /s image: subpath: www"},
		{services: "a: {image: web, volumes: [{type: image, source: b, target: /s}]}, b: {build: .}", want: "source: s-b target: /s"},
		{services: "a: {image: web, volumes: [{type: image, target: /s, image: site}]}", want: "services.a.volumes.image: expected {subpath: PATH}"},
		{services: "a: {image: web, volumes: [{type: tmpfs, target: /s, image: {subpath: www}}]}", want: "only for a mount with 'type: image'"},

		{services: "a: {image: web, volumes: [/cache/]}", want: "name: s_a_anon.cache.{{.Task.Slot}} driver: skep"},
		{services: "a: {image: db}", want: "a: the anonymous volume at /data is kept as s_a_anon.data.1"},
		{services: "a: {image: db, scale: 2}", want: "name: s_a_anon.data.{{.Task.Slot}}", not: "driver"},
		{services: "a: {image: db, deploy: {mode: global}}", want: "name: s_a_anon.data", not: "Slot"},
		{services: "a: {image: db, volumes: ['/srv:/data/']}", not: "anon"},
		{services: "a: {image: db, tmpfs: /data}", not: "anon"},
		{services: "a: {image: db, deploy: {mode: replicated-job}}", not: "anon"},
		{services: "a: {image: db, deploy: {update_config: {order: start-first}}}", want: "s_a_anon.data"},
		{services: "a: {image: db, volumes: ['rows:/rows'], deploy: {update_config: {order: start-first}}}}\nvolumes: {rows: {}", want: "s_a_anon.data"},
		{services: "a: {image: db}", running: runs("db"), not: "s_a_anon"},
		{services: "a: {image: db}", running: runs("db:old"), not: "s_a_anon"},
		{services: "local: {image: db}", want: "source: s_local_anon.data", not: "driver"},
		{services: "a: {image: db, deploy: {labels: [skep.pre-deploy=x]}}", running: runs("db", kept), want: "its data at /data is in volume s_a_anon.data.1"},
		{services: "a: {image: db}", running: runs("db", kept), want: "name: s_a_anon.data.{{.Task.Slot}}", not: "driver"},
		{services: "a: {image: away}", running: runs("away", kept), want: "source: s_a_anon.data"},
		{services: "a: {image: away}", not: "s_a_anon"},

		{services: "a: {image: web, networks: {default: {ipv4_address: 172.28.0.5}}}}" + subnet + " #", want: "driver_opts: skep.ipv4-address: 172.28.0.5"},
		{services: "a: {image: web, networks: {default: {ipv4_address: 172.28.0.5}}}}" + subnet + " #", want: "skep.reserved-addresses: 172.28.0.5"},
		{services: "a: {image: web, networks: {default: {ipv4_address: 172.29.0.5}}}}" + subnet + " #", want: "has no subnet with that address"},
		{services: "a: {image: web, networks: {default: {ipv4_address: 172.28.0.1}}}}" + subnet + " #", want: "reserved for the network"},
		{services: "a: &a {image: web, networks: {default: {ipv4_address: 172.28.0.5}}}, b: *a}" + subnet + " #", want: "another service has that address"},
		{services: "a: {image: web, scale: 2, networks: {default: {ipv4_address: 172.28.0.5}}}}" + subnet + " #", want: "more than one task"},
		{services: "a: {image: web}, b: {image: web, network_mode: 'service:a'}", want: "move the ports that b serves from a to b"},
	} {
		known := &api.StackSwarm{Services: map[string]swarm.ServiceSpec{}, ImageVolumes: func(image string) ([]string, error) {
			return map[string][]string{"db": {"/data"}}[image], map[string]error{"away": errors.New("no answer")}[image]
		}}
		known.HasVolume = func(name string) (bool, bool) { return false, name == "s_local_anon.data.1" }
		if tt.running != nil {
			known.Services["s_a"] = *tt.running
		}
		p, err := Load(Options{
			Files: []Source{{Text: []byte("services: {" + tt.services + "}")}}, Stack: "s", Specification: true, Swarm: known,
			Variables: map[string]string{}, ReadFile: func(string, bool) ([]byte, error) { return nil, fs.ErrNotExist },
		})
		got := fmt.Sprint(err)
		if err == nil {
			printed, _ := Print(p.Config)
			got = strings.Join(strings.Fields(fmt.Sprint(string(printed), p.Notes, p.Warnings)), " ")
		}
		if err != nil && tt.want == "" || !strings.Contains(got, tt.want) || tt.not != "" && strings.Contains(got, tt.not) {
			t.Errorf("%s\n got %s\nwant %q, and not %q", tt.services, got, tt.want, tt.not)
		}
	}
}

func TestLoad_KeepsToTheRulesByWhichAStackRuns(t *testing.T) {
	was := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{
			{Type: "volume", Source: "s_a_anon.data.{{.Task.Slot}}", Target: "/data"}, {Type: "bind", Source: OwnSocket, Target: "/s"},
		}},
		Placement: &swarm.Placement{Constraints: []string{NotOnNode + "B"}},
	}}
	was.Labels = map[string]string{labelspec.Compose: "true"}
	known := &api.StackSwarm{Services: map[string]swarm.ServiceSpec{"s_a": was}}
	known.Decided = api.DecisionsOf(known.Services)
	p, err := Load(Options{
		Files: []Source{{Text: []byte("services: {a: {image: db, volumes: ['/var/run/docker.sock:/s', '/etc/timezone:/z']}}")}}, Stack: "s", Swarm: known,
		Variables: map[string]string{}, ReadFile: func(string, bool) ([]byte, error) { return nil, fs.ErrNotExist },
	})
	if err != nil {
		t.Fatal(err)
	}
	p.KeepNodePaths(known.Services)
	printed, _ := Print(p.Config)
	const want = "constraints: - node.id!=B image: db volumes: - type: bind source: /run/skep.sock target: /s - type: volume source: s_a_anon.data"
	if got := strings.Join(strings.Fields(string(printed)), " "); !strings.Contains(got, want) {
		t.Errorf("got %s", got)
	}
}

func TestLoad_RefusesHooksThatAManagerWouldIgnore(t *testing.T) {
	old := swarm.Node{ID: "m1", ManagerStatus: &swarm.ManagerStatus{}}
	_, err := Load(Options{
		Files: []Source{{Text: []byte("services: {a: {image: web, pre_stop: [command: x]}}")}}, Stack: "s", Swarm: &api.StackSwarm{Nodes: []swarm.Node{old}},
		Variables: map[string]string{}, ReadFile: func(string, bool) ([]byte, error) { return nil, fs.ErrNotExist },
	})
	if !strings.Contains(fmt.Sprint(err), "manager m1 is too old for post_start and pre_stop") {
		t.Errorf("got %v", err)
	}
}
