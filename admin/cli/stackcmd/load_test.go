package stackcmd

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/commands"
	"github.com/docker/cli/cli/flags"
	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/folders"
	"skep/admin/compose"
	"skep/admin/release"
	"skep/store/needs"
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

// server records what a deployment creates. It is Docker, or else a node with an empty swarm.
func server(t *testing.T, isSkep bool) (created func() string) {
	t.Helper()
	var mu sync.Mutex
	var bodies []string
	named := map[string][]map[string]any{"secrets": {{"ID": "far", "Spec": map[string]any{"Name": "far"}}}}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		var reply any
		switch dir, last := path.Split(r.URL.Path); {
		case last == "_ping":
		case last == "info":
			reply = map[string]any{"Swarm": map[string]any{"ControlAvailable": true}}
		case last == "create":
			var spec map[string]any
			_ = json.NewDecoder(r.Body).Decode(&spec)
			text, _ := json.MarshalIndent(spec, "", " ")
			bodies, reply = append(bodies, string(text)), map[string]any{"ID": "id"}
			named[path.Base(dir)] = append(named[path.Base(dir)], map[string]any{"ID": spec["Name"], "Spec": spec})
		case last == "secrets", last == "configs":
			reply = named[last]
		case last == "services", last == "networks":
		case last == "elsewhere":
			reply = map[string]any{"Scope": "swarm"}
		case isSkep && slices.Contains([]string{"format", "decisions", "nodes", "tasks", "volumes"}, last):
		default:
			w.WriteHeader(http.StatusNotFound)
			reply = map[string]any{"message": "page not found"}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	t.Cleanup(srv.Close)
	t.Setenv("DOCKER_HOST", "tcp://"+srv.Listener.Addr().String())
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(slices.Sorted(slices.Values(bodies)), "\n")
	}
}

// run runs a command below "stack": docker's own, or else the extended one.
func run(t *testing.T, extended bool, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errs strings.Builder
	docker, err := command.NewDockerCli(command.WithOutputStream(&out), command.WithErrorStream(&errs))
	if err != nil {
		t.Fatal(err)
	}
	if err = docker.Initialize(&flags.ClientOptions{ConfigDir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	if commands.AddCommands(root, docker); extended {
		Extend(root, docker)
	}
	root.SetArgs(append([]string{"stack"}, args...))
	err = root.ExecuteContext(t.Context())
	return out.String(), errs.String(), err
}

// deployed returns what Docker's command creates of some files, or else what Skep's would ask a node for.
func deployed(t *testing.T, extended bool, args ...string) string {
	t.Helper()
	created := server(t, false)
	if extended {
		sendConverted(t, args)
	} else if _, _, err := run(t, false, append([]string{"deploy", "--resolve-image=never", "s"}, args...)...); err != nil {
		t.Fatal(args, err)
	}
	return created()
}

// sendConverted creates the objects of a release one by one, as Docker's command does.
func sendConverted(t *testing.T, args []string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(args, err)
		}
	}
	cmd := &cobra.Command{}
	cmd.Flags().StringSliceP(filesFlag, "c", nil, "")
	check(cmd.ParseFlags(args))
	o, err := new(input).options(cmd, nil, "s")
	check(err)
	project, err := compose.Load(o)
	check(err)
	converted, err := (&prepared{Project: project, folders: &folders.Plan{}}).convert(t.Context())
	check(err)
	c, err := client.New(client.FromEnv)
	check(err)
	defer c.Close()
	check(release.Upload(t.Context(), c, "s", converted.objects, nil, func(string, string) {}))
	for _, spec := range converted.objects.Services {
		for _, ref := range spec.TaskTemplate.ContainerSpec.Secrets {
			ref.SecretID = ref.SecretName
		}
		for _, ref := range spec.TaskTemplate.ContainerSpec.Configs {
			ref.ConfigID = ref.ConfigName
		}
		_, err = c.ServiceCreate(t.Context(), client.ServiceCreateOptions{Spec: spec})
		check(err)
	}
}

func TestDeploy_SendsWhatDockerSends(t *testing.T) {
	needs.Slow(t)
	t.Setenv("TAG", "1")
	t.Setenv("PASSED", "a$b ${c}")
	t.Setenv("FILLED", "yes")
	t.Chdir(write(t, map[string]string{
		"c.yml": everything, "app.env": "A=$1\nQUOTED=\"a b\" # c\nPRICE=0\nPASSED\n", "key.txt": "sesame", ".env": "UNSET=1\nOTHER=2\n",
		"more.yml": "services: {web: {env_file: more.env, dns: [1.1.1.1], ports: ['80:81'], volumes: ['./b:/host', '~/a:/a'], command: 'a \"b c\"'}}",
		"more.env": "FROM=more\n",
		"old.yml":  "version: '3.0'\nservices: {web: {image: 'web:${OTHER:-1}', restart: 'on-failure:3', environment: {FILLED: '', F: 1.50, O: 017}, dns: [9.9.9.9, 1.1.1.1], entrypoint: ''}}",
	}))
	for _, files := range []string{"c.yml", "c.yml,more.yml", "old.yml"} {
		want := deployed(t, false, "-c", files)
		if diff := cmp.Diff(want, deployed(t, true, "-c", files)); diff != "" {
			t.Errorf("%s: %s", files, diff)
		}
		printed, warnings, err := run(t, true, "config", "-c", files)
		if err != nil || !strings.Contains(warnings, "but is not read") {
			t.Fatalf("%s: %q, %v", files, warnings, err)
		}
		if diff := cmp.Diff(want, deployed(t, false, "-c", filepath.Join(write(t, map[string]string{"c": printed}), "c"))); diff != "" {
			t.Errorf("%s, printed: %s", files, diff)
		}
	}
	want, _, err := run(t, false, "config", "--skip-interpolation", "-c", "c.yml")
	if got, _, _ := run(t, true, "config", "--skip-interpolation", "-c", "c.yml"); err != nil || got != want {
		t.Errorf("without interpolation: %v, %s", err, cmp.Diff(want, got))
	}
}

func TestConfig_PrintsWhatDockerDeploysAlike(t *testing.T) {
	t.Chdir(write(t, map[string]string{
		"compose.yaml":          "services: {web: {image: 'web:$TAG', privileged: true, secrets: [key]}}\nsecrets: {key: {environment: KEY}}",
		"compose.override.yaml": "services: {web: {mem_limit: 1m}}",
		".env":                  "TAG=2\nKEY='sesame'",
	}))
	want := deployed(t, true)
	printed, _, err := run(t, true, "config", "--data-dir", t.TempDir())
	if got := deployed(t, false, "-c", filepath.Join(write(t, map[string]string{"c": printed}), "c")); err != nil || got != want {
		t.Errorf("%v, %s", err, cmp.Diff(want, got))
	}
	for _, part := range []string{"web:2", "skep.privileged", "1048576", "c2VzYW1l"} {
		if !strings.Contains(want, part) {
			t.Errorf("no %s in %s", part, want)
		}
	}
}

func TestDeploy_KeepsEmptyVariablesEmpty(t *testing.T) {
	t.Setenv("proxy", "canary")
	t.Chdir(write(t, map[string]string{"compose.yaml": "services: {web: {image: web, environment: {proxy: ''}}}"}))
	if got := deployed(t, true); !strings.Contains(got, `"proxy="`) {
		t.Error(got)
	}
}

func TestDeploy_HandsADockerServerToDockersCommand(t *testing.T) {
	t.Chdir(write(t, map[string]string{"c.yml": "services: {web: {image: web}}"}))
	want := deployed(t, false, "-c", "c.yml")
	created := server(t, false)
	if _, _, err := run(t, true, "deploy", "--atomic", "-c", "c.yml", "s"); !errors.Is(err, errNotSkep) || created() != "" {
		t.Fatalf("with an option of Skep's: deployed %s, %v", created(), err)
	}
	_, warnings, err := run(t, true, "deploy", "--resolve-image=never", "-c", "c.yml", "s")
	if err != nil || created() != want || !strings.Contains(warnings, "not a Skep node") {
		t.Errorf("deployed %s: %q, %v", created(), warnings, err)
	}
}

// objects returns what a node makes of a request, as JSON.
func objects(t *testing.T, req api.StackRequest) string {
	t.Helper()
	o, err := compose.ReadObjects(t.Context(), "s", req)
	if err != nil {
		t.Fatal(err)
	}
	o.Files, o.Warnings = nil, nil
	text, err := json.MarshalIndent(o, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestRequest_GivesANodeWhatTheDashboardWould(t *testing.T) {
	env := map[string]string{"TAG": "1", "PASSED": "a$b ${c}", "UNUSED": "canary"}
	for name, value := range env {
		t.Setenv(name, value)
	}
	dir := write(t, map[string]string{"c.yml": everything, "app.env": "A=$1\n", "key.txt": "sesame"})
	docker, err := command.NewDockerCli()
	if err != nil {
		t.Fatal(err)
	}
	server(t, true)
	if err = docker.Initialize(&flags.ClientOptions{ConfigDir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.Flags().StringSlice(filesFlag, []string{filepath.Join(dir, "c.yml")}, "")
	req, _, err := new(input).request(cmd, docker, "s")
	if err != nil {
		t.Fatal(err)
	}
	want := objects(t, api.StackRequest{Compose: everything, Variables: env, Files: map[string][]byte{"app.env": []byte("A=$1\n"), "key.txt": []byte("sesame")}})
	if diff := cmp.Diff(want, objects(t, req)); diff != "" {
		t.Error(diff)
	}
	if len(req.Variables) > 0 || strings.Contains(req.Compose, "canary") {
		t.Error("the request has a variable that the stack does not use")
	}
}

func TestPrintSteps_ShowsChangesAndNoBodies(t *testing.T) {
	var got strings.Builder
	steps := []api.StackStep{
		{Kind: "network", Name: "s_default", Action: api.StepKeep},
		{Kind: "secret", Name: "s_key", Action: api.StepCreate, Body: "sesame"},
		{Kind: "service", Name: "s_web", Action: api.StepUpdate, Changes: []api.StackChange{
			{Field: "Mode.Replicated.Replicas", From: "1", To: "2"},
			{Field: "TaskTemplate.ContainerSpec.Env.A", To: "A=1\n\x1b[2J"},
			{Field: "TaskTemplate.ContainerSpec.Labels.b", From: "c"},
		}},
	}
	printSteps(&got, steps, true)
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
	got.Reset()
	printSteps(&got, steps, false)
	if got.String() != strings.Replace(want, `A=1\n?[2J`, "***", 1)+"To see the hidden values, add --show-values.\n" {
		t.Errorf("by default, got\n%s", &got)
	}
}

func TestConfig_TakesComposesSettingsFromEnvFiles(t *testing.T) {
	for name, tt := range map[string]struct {
		dotEnv, shell string
		args          []string
		want          string
	}{
		"no setting":         {want: "web:dev"},
		"files":              {dotEnv: "COMPOSE_FILE=compose.yaml:prod.yaml\nTAG=1", want: "web:prod1"},
		"separator":          {dotEnv: "COMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=compose.yaml,prod.yaml\nTAG=1", want: "web:prod1"},
		"--env-file":         {dotEnv: "TAG=1", args: []string{"--env-file", "prod.env"}, want: "web:prod2"},
		"other env files":    {dotEnv: "TAG=1", shell: "COMPOSE_ENV_FILES=prod.env", want: "web:prod2"},
		"no env file":        {dotEnv: "COMPOSE_FILE=prod.yaml", shell: "COMPOSE_DISABLE_ENV_FILE=1", want: "web:dev"},
		"the shell is first": {dotEnv: "COMPOSE_FILE=prod.yaml", shell: "COMPOSE_FILE=compose.yaml", want: "web:base"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(write(t, map[string]string{
				"compose.yaml": "services: {web: {image: 'web:base'}}", "compose.override.yaml": "services: {web: {image: 'web:dev'}}",
				"prod.yaml": "services: {web: {image: 'web:prod$TAG'}}", "prod.env": "COMPOSE_FILE=prod.yaml\nTAG=2", ".env": tt.dotEnv,
			}))
			if key, value, set := strings.Cut(tt.shell, "="); set {
				t.Setenv(key, value)
			}
			if got, _, err := run(t, true, append([]string{"config"}, tt.args...)...); err != nil || !strings.Contains(got, tt.want) {
				t.Errorf("got %s, %v; want %s", got, err, tt.want)
			}
		})
	}
}
