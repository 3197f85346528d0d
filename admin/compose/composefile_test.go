package compose

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
)

// outcome returns the printed file with its warnings and builds, or the error, on one line.
func outcome(text string, files map[string]string, profiles ...string) string {
	p, err := Load(Options{
		Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: "/p", Stack: "s", Profiles: profiles, Variables: map[string]string{"N": "2"},
		ReadFile: func(name string, _ bool) ([]byte, error) {
			if data, ok := files[name]; ok {
				return []byte(data), nil
			}
			return nil, fs.ErrNotExist
		},
	})
	if err != nil {
		return "refused: " + err.Error()
	}
	printed, err := Print(p.Config)
	return strings.Join(strings.Fields(fmt.Sprint(string(printed), p.Warnings, p.Builds, err)), " ")
}

func TestLoad_TranslatesOrNames(t *testing.T) {
	const old, web = "services:\n  db: {image: db}\n  web:\n    image: web\n    ", "name: x\nservices:\n  db: {image: db}\n  web:\n    image: web\n    "
	files := map[string]string{
		"/p/.env": "TAG=3", "/p/e": "A=\"a b\"\nB=${A}c", "/p/sec.json": "{\"a\": 1, \"b\": 2}", "/p/sub/.env": "SUB=4",
		"/p/sub/c.yml":   "services:\n  base:\n    image: base:$SUB\n    volumes: [./d:/d]\n    dns: [1.1.1.1]\n    cap_add: [A]\n    mac_address: x",
		"/p/sub/env.yml": "services: {a: {image: a, env_file: a.env, environment: {OWN: own}}}", "/p/sub/a.env": "OF=${SUB}-${OWN}",
		"/p/circle.yml": "services: {a: {extends: {file: circle.yml, service: a}}}",
	}
	for _, tt := range []struct{ text, want string }{
		{old + "privileged: true", `skep.privileged: "true"`},
		{old + "tmpfs: ['/a:size=1m,mode=1', /b]", `skep.tmpfs: '["/a:size=1m,mode=1","/b"]'`},
		{old + "shm_size: 1000", `skep.shm-size: "1000"`},
		{old + "security_opt: ['seccomp:sec.json']", `seccomp={\"a\":1,\"b\":2}`},
		{web + "devices: [/dev/a, {source: /dev/b}]", "skep.devices: /dev/a,/dev/b:/dev/b:rwm"},
		{old + "ports: ['127.0.0.1:53-54:53-54/udp', '[::1]:80:80', '127.0.0.1:80:80', '0.0.0.0:1:1']", "skep.publish-address: 127.0.0.1:53/udp,127.0.0.1:54/udp,127.0.0.1:80,[::1]:80 image"},
		{web + "ports: [{target: 1, published: '2', host_ip: 10.0.0.1, mode: host}]", "skep.publish-address: 10.0.0.1:2"},
		{web + "ports: ['127.0.0.1::80']", "refused: c.yml:6: services.web.ports: cannot deploy this setting"},
		{web + "depends_on: {db: {condition: service_completed_successfully}}", "mode: replicated-job restart_policy: condition: none image: db web: deploy: labels: skep.after: db"},
		{web + "depends_on: {no: {condition: service_started, required: false}}", "web: image: web []"},
		{web + "depends_on: [web]", "refused: c.yml:6: services.web.depends_on.web: cannot deploy this setting: web and web would wait"},
		{old + "depends_on: [no]", "[c.yml:5: services.web.depends_on.no: it has no effect"},
		{old + "links: ['db:sql']", "image: db networks: default: aliases: - sql web: deploy: labels: skep.after: db"},
		{"services: {a: {image: a, networks: [b.c]}}\nnetworks: {b.c: }", "networks: b.c: name: s_b-c"},
		{"services: {a: {image: a}}\nnetworks: {default: {name: my.net}}", "default: name: my-net"},
		{"services: {a: {image: a}}\nnetworks: {default: {name: my.net, external: true}}", "name: my.net"},
		{"services: {a: {image: a}}\nnetworks: {b.c: , b-c: }", "refused: c.yml:2: networks.b.c: names in a swarm cannot have dots, so it would be renamed to s_b-c, which is already used"},
		{"services: {a.b: {image: a}}", "a-b: image: a networks: default: aliases: - a.b [c.yml:1: services.a.b: it is renamed to s_a-b"},
		{"services: {a.b: {image: a, ports: ['127.0.0.1:1:1'], privileged: true}}", `skep.publish-address: 127.0.0.1:1 image: a labels: skep.privileged: "true"`},
		{"services: {a.b: {image: a}, c: {image: c, depends_on: [a.b]}}", "skep.after: a-b"},
		{"name: x\nservices: {a.b: {image: a}, c: {image: c, depends_on: {a.b: {condition: service_completed_successfully}}}}", "mode: replicated-job"},
		{"services: {a.b: {image: a}, c: {image: c, links: ['a.b:d']}}", "aliases: - a.b - d c: deploy: labels: skep.after: a-b"},
		{"services: {a.b: {image: a, network_mode: host}}", "networks: skep-host: null"},
		{"name: x\nservices:\n  a.b:\n    image: a\n    restart: soon", "refused: c.yml:5: services.a-b.restart"},
		{"services: {a.b: {image: a}, a-b: {image: a}}", "refused: c.yml:1: services.a.b: names in a swarm cannot have dots, so it would be renamed to s_a-b, which is already used"},
		{"services: {" + strings.Repeat("a", 70) + ": {image: a}}", "it is renamed to s_" + strings.Repeat("a", 52) + "-"},
		{old + "container_name: www", "aliases: - www"},
		{old + "network_mode: host", "skep-host: name: host external: true"},
		{web + "network_mode: service:db", "refused: c.yml:6: services.web.network_mode"},
		{old + "deploy: {restart_policy: {condition: always}}", "condition: any"},
		{old + "volumes: ['/a:/x', '/b:/x']", "volumes: - type: bind source: /b target: /x [c.yml:5"},
		{"services: {}\n# caf\xe9", "refused: c.yml:2: the line is not UTF-8"},
		{"name:\u00a0x\nservices: {}", "refused: c.yml:2: mapping values are not allowed"},
		{old + "pid: other", "image: web [c.yml:5: services.web.pid: it has no effect"},
		{web + "pid: other", "refused: c.yml:6: services.web.pid"},
		{old + "security_opt: ['seccomp:gone.json']", "[c.yml:5: services.web.security_opt: it has no effect: the seccomp profile gone.json"},
		{old + "restart: 'no'", "condition: none"},
		{web + "cpus: 0.5\n    mem_limit: 1k\n    pids_limit: $N\n    scale: $N", `replicas: 2 resources: limits: cpus: "0.5" memory: "1024" pids: 2`},
		{web + "platform: linux/arm64/v8", "node.platform.arch==aarch64"},
		{web + "environment: {D: 2024-05-01, T: true, V: '${TAG}', E: $$a}", `D: "2024-05-01" E: $$a T: "true" V: "3"`},
		{web + "env_file: [e, {path: none, required: false}]", "A: a b B: a bc"},
		{old + "env_file: e", "c.yml:5: services.web.env_file: the quotes are part of the value of A"},
		{web + "profiles: [debug]", "services: db: image: db []"},
		{web + "oom_score_adj: 1", "c.yml:6: services.web.oom_score_adj: it has no effect"},
		{web + "runtime: nvidia", "skep.gpus: driver=nvidia,count=all"},
		{web + "runtime: nvidia\n    environment: {NVIDIA_VISIBLE_DEVICES: 1}", "skep.gpus: driver=nvidia,device=1"},
		{web + "runtime: nvidia\n    gpus: [count: 2]", "skep.gpus: count=2"},
		{web + "runtime: kata", "the only runtime is runc"},
		{web + "gpus: all", "skep.gpus: all"},
		{web + "gpus: [{driver: nvidia, device_ids: ['0', 1]}]", "skep.gpus: driver=nvidia,device=0,1"},
		{web + "gpus: [count: $N]\n    deploy: {resources: {reservations: {devices: [capabilities: [gpu]]}}}", `["count=2","count=all,capabilities=gpu"]`},
		{web + "deploy: {resources: {reservations: {devices: [{driver: cdi, device_ids: [a.com/b=c]}]}}}", "skep.gpus: driver=cdi,device=a.com/b=c"},
		{web + "devices: [a.com/b=c, source: a.com/b=d]", "skep.devices: a.com/b=c,a.com/b=d"},
		{web + "deploy: {resources: {reservations: {devices: [capabilities: [tpu]]}}}", "refused: c.yml:6: services.web.deploy.resources.reservations.devices"},
		{web + "gpus: [{count: 1, device_ids: ['0']}]", "refused: c.yml:6: services.web.gpus"},
		{web + "gpus: [cuont: 1]", "refused: c.yml:6: services.web.gpus"},
		{web + "gpus: [options: {a: b}]", "refused: c.yml:6: services.web.gpus"},
		{web + "imgae: x", "refused: c.yml:6: services.web.imgae: unknown key"},
		{old + "user: a\nservces: {}", "refused: c.yml:6: servces: unknown key"},
		{web + "working_dir: [a]", "refused: c.yml:6: services.web.working_dir: "},
		{web + "user: ${U:?who}", "refused: c.yml:6: services.web.user: required variable U"},
		{web + "build: {context: app, dockerfile: D, args: [N]}", "[--tag=web --build-arg=N=2 --file=/p/app/D -- /p/app]"},
		{"services: {App: {build: .}}", "image: s-app"},
		{"include: [sub/c.yml]", "image: base:4 volumes: - type: bind source: /p/sub/d"},
		{web + "extends: {file: sub/c.yml, service: base}", "/p/sub/c.yml:7: services.web.mac_address"},
		{web + "extends: {file: sub/c.yml, service: base}\n    dns: !override [9.9.9.9]\n    cap_add: !reset []", "web: dns: - 9.9.9.9 image: web"},
		{web + "extends: {file: circle.yml, service: a}", "it forms a cycle"},
		{web + "secrets: [k]\nsecrets: {k: {environment: K}}", "refused: c.yml:7: secrets.k.environment: the variable K is not set"},
		{web + "command: 'a #b \"c d\" e'", "command: - a - '#b' - c d - e image: web []"},
		{web + "entrypoint: a && b", "entrypoint: - a image: web [c.yml:6: services.web.entrypoint: it is not run by a shell"},
		{web + "command: a 'b", "refused: c.yml:6: services.web.command: it cannot be split"},
		{old + "command: 'a #b c'", "command: - a image: web [c.yml:5: services.web.command: a word begins with #"},
		{"include: [sub/env.yml]", "OF: 4-own"},
		{old + "environment: {A: '{{.Image}}'}", "A: '{{.Image}}'"},
		{web + "environment: {A: '{{.Image}}'}", `A: '{{"{{"}}.Image}}'`},
		{web + "volumes: ['v:/{{a}}']\nvolumes: {v: {labels: {a: '{{b}}'}, driver_opts: {o: '{{c}}'}}}", `/{{"{{"}}a}} volumes: v: driver_opts: o: '{{"{{"}}c}}' labels: a: '{{"{{"}}b}}'`},
		{old + "user: a\n---\nb: 1", "c.yml:6: a second YAML document is not read"},
	} {
		if got := outcome(tt.text, files); !strings.Contains(got, tt.want) {
			t.Errorf("%s\n got %s\nwant %s", tt.text, got, tt.want)
		}
	}
	if got := outcome(web+"profiles: [debug]", nil, "debug"); !strings.Contains(got, "image: web") {
		t.Errorf("with its profile: %s", got)
	}
}

func TestLiteral_KeepsOnlyTemplatesOfTheSwarm(t *testing.T) {
	scope := sampleScope(map[string]string{"tier": "a"})
	for _, value := range []string{
		"{{.Task.Slot}}", "n-{{ .Node.Hostname }}", "{{.Service.Labels.tier}}", `{{index .Service.Labels "a.b"}}`, "{{slice .Task.ID 0 8}}",
		`{{printf "%s-1" .Service.Name}}`, "{{with .Node}}{{.ID}}{{end}}", `{{"{{"}}.Image}}`, "{{`{{.Image}}`}}",
	} {
		if got := literal(value, scope); got != value {
			t.Errorf("%s became %s", value, got)
		}
	}
	for _, value := range []string{
		"{{ .Image }} on {{ host }}", "{{", "{{{a}}}", "{{{{", "{{.}}", "{{.Task.Title}}", "{{.Task.Slot}} {{.Image}}", `{"a":{{"b":1}}}`,
		"{{range .Task.Items}}{{.}}{{end}}", "{{range .Report}}{{.Name}}{{end}}", "{{- /* a */ -}}", "{{.Service.Labels.none}}",
	} {
		if got, err := scope.Expand(literal(value, scope), nil); got != value || err != nil {
			t.Errorf("%s arrives as %s, %v", value, got, err)
		}
	}
}

func TestLoad_MergesStackFilesWithoutLoss(t *testing.T) {
	p, err := Load(Options{Dir: "/p", Files: []Source{
		{Text: []byte(`services: {web: {image: web, ports: ["443:443", "443:443/udp", "80:80", "7", "8"], healthcheck: {test: [CMD, a], retries: 2},
  configs: [{source: c, target: /a}, {source: c, target: /b}], secrets: [{source: dev, target: key}]}}`)},
		{Text: []byte(`services: {web: {ports: ["80:81"], healthcheck: {test: [CMD, b]}, secrets: [{source: prod, target: key}]}}`)},
	}})
	if err != nil || p.Specification {
		t.Fatal(p.Specification, err)
	}
	s := p.Config.Services[0]
	var got []string
	for _, port := range s.Ports {
		got = append(got, fmt.Sprint(port.Published, ":", portKey(port.Target, port.Protocol)))
	}
	for _, c := range s.Configs {
		got = append(got, c.Target)
	}
	for _, secret := range s.Secrets {
		got = append(got, secret.Source)
	}
	const want = "0:7 0:8 80:81 443:443 443:443/udp /a /b prod CMD b"
	if text := strings.Join(append(got, s.HealthCheck.Test...), " "); text != want {
		t.Errorf("got %s, want %s", text, want)
	}
}
