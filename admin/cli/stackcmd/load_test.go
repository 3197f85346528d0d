package stackcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"skep/admin/stack"
	"skep/admin/stack/compose"
)

const everything = `
x-common: &common {stop_grace_period: 1m30s, init: false}
services:
  web:
    <<: *common
    image: web:${TAG}
    command: [sh, -c, "\n  echo $$HOME\n\tdone ", "", "yes", "1.0"]
    environment: [PRICE=$$5, PASSED, UNSET, EMPTY=, "FROM=${TAG:-x}"]
    env_file: app.env
    labels: {a$b: "c$$d"}
    ports: ["80:80", "90-91:90-91/udp", {target: 1, mode: host}]
    secrets: [key, {source: outside, target: o, mode: 0400, uid: "7"}]
    configs: [settings]
    volumes: ["data:/data:ro", "/etc:/host", {type: tmpfs, target: /tmp, tmpfs: {size: 1000}}]
    networks: {front: {aliases: [www]}, other: }
    ulimits: {nproc: 0, nofile: {soft: 0, hard: 2}, core: 5}
    healthcheck: {test: "true", interval: 1s, retries: 0}
    extra_hosts: ["db:10.0.0.1"]
    sysctls: [net.core.somaxconn=1024]
    deploy:
      replicas: 0
      labels: [skep.http.host=a.example]
      resources: {limits: {cpus: "0.5", memory: 50M, pids: 9}, reservations: {generic_resources: [discrete_resource_spec: {kind: gpu, value: 1}]}}
      update_config: {parallelism: 0, max_failure_ratio: 0.1}
      restart_policy: {max_attempts: 0}
      placement: {constraints: [node.role==worker], preferences: [spread: node.id]}
  job: {image: job, restart: always, deploy: {mode: replicated-job}}
networks:
  front: {ipam: {config: [subnet: 10.9.0.0/24]}, attachable: true}
  other: {external: {name: elsewhere}}
volumes:
  data: {driver: skep, driver_opts: {copies: 2}, name: "d-{{.Task.Slot}}"}
secrets:
  key: {file: key.txt, labels: {a: b}}
  outside: {external: true, name: far}
configs:
  settings: {file: key.txt, template_driver: golang}
`

func write(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// objects returns what a node makes of a request, as JSON.
func objects(t *testing.T, req stack.Request) string {
	t.Helper()
	o, err := compose.Read(t.Context(), "s", req)
	if err != nil {
		t.Fatal(err)
	}
	o.Notes = stack.Notes{}
	text, err := json.MarshalIndent(o, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestLoad_GivesANodeWhatTheDashboardWould(t *testing.T) {
	env := map[string]string{"TAG": "1", "PASSED": "a$b ${c}", "UNUSED": "canary"}
	dir := write(t, map[string]string{"c.yml": everything, "app.env": "A=$1\n", "key.txt": "sesame"})
	req, _, err := load([]string{filepath.Join(dir, "c.yml")}, nil, env)
	if err != nil {
		t.Fatal(err)
	}
	want := objects(t, stack.Request{Compose: everything, Variables: env, Files: map[string][]byte{"app.env": []byte("A=$1\n"), "key.txt": []byte("sesame")}})
	if diff := cmp.Diff(want, objects(t, req)); diff != "" {
		t.Error(diff)
	}
	if len(req.Variables) > 0 || strings.Contains(req.Compose, "canary") {
		t.Error("the request has a variable that the stack does not use")
	}
}

func TestLoad_MergesFilesAndResolvesPathsAsDeployDoes(t *testing.T) {
	dir := write(t, map[string]string{"c.yml": "services: {web: {image: 'web:1$NONE', volumes: ['./site:/site'], ports: ['127.0.0.1:80:80']}}"})
	req, warnings, err := load([]string{filepath.Join(dir, "c.yml"), "-"}, strings.NewReader("services: {web: {image: web:2}}"), nil)
	if err != nil {
		t.Fatal(err)
	}
	got := objects(t, req) + strings.Join(warnings, "\n")
	for _, want := range []string{`"Image": "web:2"`, `"Source": "` + dir + `/site"`, "variable NONE is not set", "cannot listen on 127.0.0.1 only"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in %s", want, got)
		}
	}
}

func TestPrintSteps_ShowsChangesAndNoBodies(t *testing.T) {
	var got strings.Builder
	printSteps(&got, []stack.Step{
		{Kind: "network", Name: "s_default", Action: stack.Keep},
		{Kind: "secret", Name: "s_key", Action: stack.Create, Body: "sesame"},
		{Kind: "service", Name: "s_web", Action: stack.Update, Changes: []stack.Change{
			{Field: "Mode.Replicated.Replicas", From: "1", To: "2"},
			{Field: "TaskTemplate.ContainerSpec.Env.A", To: "A=1\n\x1b[2J"},
			{Field: "TaskTemplate.ContainerSpec.Labels.b", From: "c"},
		}},
	})
	const want = `keep   network s_default
create secret s_key
update service s_web
  ~ Mode.Replicated.Replicas: 1 -> 2
  + Env.A: A=1\n?[2J
  - ContainerSpec.Labels.b: c
2 changes.
`
	if got.String() != want {
		t.Errorf("got\n%s", &got)
	}
}
