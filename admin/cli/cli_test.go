package cli_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"skep/admin/api"
	"skep/admin/cli"
	"skep/admin/config"
	"skep/admin/problems"
	"skep/store/needs"
)

// result is what a command left behind.
type result struct {
	code        int
	out, stderr string
}

// run runs a command without the user's own settings.
func run(t *testing.T, c cli.Config, args ...string) result {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	var out, stderr bytes.Buffer
	c.Version, c.Commit = "1.2.3", "abc"
	c.Stdin, c.Stdout, c.Stderr = io.NopCloser(strings.NewReader("")), &out, &stderr
	code := cli.Run(t.Context(), c, args)
	return result{code, out.String(), stderr.String()}
}

// serveAPI answers on a unix socket and makes it the one that is used.
func serveAPI(t *testing.T, replies map[string]any) {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.51")
		w.Header().Set("Ostype", "linux")
		path := strings.TrimPrefix(r.URL.Path, "/v1.51")
		if path == "/_ping" {
			return
		}
		reply, ok := replies[path]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			reply = map[string]string{"message": "page not found"}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	srv.Listener = l
	srv.Start()
	t.Cleanup(srv.Close)
	t.Setenv("DOCKER_HOST", "unix://"+l.Addr().String())
}

// A stack file may hold every scalar that YAML knows. Other files are found from
// where it is, and each value is what docker's own clients made of it.
func TestStack_TakesDates(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"stack.yml": "services:\n  web:\n    image: x\n    env_file: ../files/env\n    environment: &all {DAY: 2024-05-01, AT: 2024-05-01T10:00:00+02:00, OCT: 017, \"YES\": yes, F: 1.50, BIN: !!binary aGVsbG8=}\n    labels: {day: 2024-05-01, quoted: '2024-05-01'}\n",
		"more.yml":  "services:\n  web:\n    environment: {MORE: 2024-05-02}\n",
		"env":       "FROM=file\n",
	} {
		sub := map[bool]string{true: "files", false: "stack"}[name == "env"]
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, sub), 0o755), os.WriteFile(filepath.Join(dir, sub, name), []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	r := run(t, cli.Config{}, "stack", "config", "-c", filepath.Join(dir, "stack", "stack.yml"), "-c", filepath.Join(dir, "stack", "more.yml"))
	want := `version: "3.13"
services:
  web:
    environment:
      AT: 2024-05-01 10:00:00 +0200 +0200
      BIN: hello
      DAY: 2024-05-01 00:00:00 +0000 UTC
      F: "1.5"
      FROM: file
      MORE: 2024-05-02 00:00:00 +0000 UTC
      OCT: "15"
      "YES": "yes"
    image: x
    labels:
      day: 2024-05-01 00:00:00 +0000 UTC
      quoted: "2024-05-01"
`
	if r.code != 0 || r.stderr != "" {
		t.Errorf("exit code %d: %s", r.code, r.stderr)
	}
	if diff := cmp.Diff(want, r.out); diff != "" {
		t.Error(diff)
	}
}

// A stack file is read in the forms that editors save, or refused with the parser's reason.
func TestStack_TakesWhatPeopleSave(t *testing.T) {
	const text = "services:\n  web:\n    image: x\n    labels: {word: größe}\n"
	utf16le := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		utf16le = binary.LittleEndian.AppendUint16(utf16le, unit)
	}
	good, file := filepath.Join(t.TempDir(), "good.yml"), filepath.Join(t.TempDir(), "stack.yml")
	if err := os.WriteFile(good, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, text, err string }{
		{"byte-order mark", "\ufeff" + text, ""},
		{"UTF-16", string(utf16le), ""},
		{"carriage returns", strings.ReplaceAll(text, "\n", "\r\n"), ""},
		{"Latin-1", strings.ReplaceAll(text, "ö", "\xf6"), file + ":4: the line is not UTF-8; save the file as UTF-8\n"},
		{"indentation", "services:\n  web:\n    image: a\n   init: true\n", file + ":1: did not find expected key: this line or a later one is not indented like the other keys of its section\n"},
		{"tab", strings.ReplaceAll(text, "    image", "\timage"), file + ":3: found character that cannot start any token\n"},
		{"fence", "```yaml\n" + text + "```\n", ""},
	} {
		if err := os.WriteFile(file, []byte(tt.text), 0o644); err != nil {
			t.Fatal(err)
		}
		r := run(t, cli.Config{}, "stack", "config", "-c", good, "-c", file)
		if r.stderr != tt.err || (r.code == 0) != (tt.err == "") || tt.err == "" && !strings.Contains(r.out, "word: größe\n") {
			t.Errorf("%s: got %+v", tt.name, r)
		}
	}
}

func TestRun_UsageIsAsUsualUnderOurName(t *testing.T) {
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/skep.sock")
	for _, tt := range []struct {
		args   []string
		code   int
		stderr string
	}{
		{[]string{"service", "create"}, 1, "skep: 'skep service create' requires at least 1 argument\n\nUsage:  skep service create [OPTIONS] IMAGE [COMMAND] [ARG...]\n\nSee 'skep service create --help' for more information\n"},
		{[]string{"service", "create", "--replicas", "x", "img"}, 125, "invalid argument \"x\" for \"--replicas\" flag: strconv.ParseUint: parsing \"x\": invalid syntax\n\nUsage:  skep service create [OPTIONS] IMAGE [COMMAND] [ARG...]\n\nRun 'skep service create --help' for more information\n"},
		{[]string{"--nope"}, 125, "unknown flag: --nope\n\nUsage:  skep [OPTIONS] COMMAND [ARG...]\n\nRun 'skep --help' for more information\n"},
		{[]string{"stauts"}, 1, "skep: unknown command: skep stauts\n\nDid you mean this?\n  skep start\n  skep stats\n  skep status\n\nRun 'skep --help' for more information\n"},
		{[]string{"os", "updaet"}, 1, "skep: unknown command: skep os updaet\n\nDid you mean this?\n  skep os update\n\nUsage:  skep os\n\nRun 'skep os --help' for more information\n"},
		{[]string{"xyzzy"}, 1, "skep: unknown command: skep xyzzy\n\nRun 'skep --help' for more information\n"},
		{[]string{"plugin", "ls"}, 1, "skep: unknown command: skep plugin\n\nDid you mean this?\n  skep login\n\nRun 'skep --help' for more information\n"},
		{[]string{"boot", "--nope"}, 125, "unknown flag: --nope\n\nUsage:  skep boot [OPTIONS]\n\nRun 'skep boot --help' for more information\n"},
		{[]string{"boot", "x"}, 1, "skep: 'skep boot' accepts no arguments\n\nUsage:  skep boot [OPTIONS]\n\nRun 'skep boot --help' for more information\n"},
		{[]string{"ps"}, 1, "failed to connect to the docker API at unix:///nonexistent/skep.sock; check if the path is correct and if the daemon is running: dial unix /nonexistent/skep.sock: connect: no such file or directory\n"},
	} {
		got := run(t, cli.Config{}, tt.args...)
		if got.code != tt.code || got.out != "" {
			t.Errorf("%v: got %d, %q", tt.args, got.code, got.out)
		}
		if diff := cmp.Diff(tt.stderr, got.stderr); diff != "" {
			t.Errorf("%v: %s", tt.args, diff)
		}
	}
}

func TestRun_HelpNamesSkepAndNeverPanics(t *testing.T) {
	needs.Slow(t)
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/skep.sock")
	var visit func(path []string)
	visit = func(path []string) {
		got := run(t, cli.Config{}, append(path, "--help")...)
		if got.code != 0 || !strings.Contains(got.out, "skep") {
			t.Errorf("%v: got %d, %q", path, got.code, got.stderr)
		}
		for line := range strings.Lines(strings.ReplaceAll(got.out, "Dockerfile", "")) {
			if strings.Contains(line, "docker ") || strings.Contains(line, "Docker") && !strings.Contains(line, "Docker Hub") {
				// Words that end the sentence before a flag's type cannot be told.
				if !strings.Contains(line, "--docker ") {
					t.Errorf("%v: %q", path, line)
				}
			}
		}
		for _, sub := range subcommands(got.out) {
			if len(path) < 2 {
				visit(append(append([]string{}, path...), sub))
			}
		}
	}
	visit(nil)
}

// subcommands are the commands that a help text lists.
func subcommands(help string) (names []string) {
	listing := false
	for line := range strings.Lines(help) {
		switch {
		case strings.HasSuffix(strings.TrimSpace(line), "ommands:"):
			listing = true
		case listing && strings.HasPrefix(line, "  "):
			names = append(names, strings.Fields(line)[0])
		case strings.TrimSpace(line) != "":
			listing = false
		}
	}
	return names
}

func TestRun_RefusesWhatTheServerDoesNotHave(t *testing.T) {
	serveAPI(t, nil)
	got := run(t, cli.Config{}, "service", "create", "--memory-swap", "1g", "img")
	if want := "\"--memory-swap\" requires API version 1.52, but the Docker daemon API version is 1.51\n"; got.code != 1 || got.stderr != want {
		t.Errorf("got %+v", got)
	}
	if got := run(t, cli.Config{}, "service", "create", "--help"); strings.Contains(got.out, "--memory-swap") || !strings.Contains(got.out, "--replicas") {
		t.Errorf("got %s", got.out)
	}
}

// sickDiskError says with what code to end.
type sickDiskError struct{}

func (sickDiskError) Error() string   { return "sick" }
func (sickDiskError) ExitStatus() int { return 74 }

func TestRun_BootGetsTheNodeFileAndItsProblemsAreCode2(t *testing.T) {
	var path string
	c := cli.Config{Boot: func(_ context.Context, p string) error {
		path = p
		_, err := config.Parse([]byte("x: 1\ny: 2"), "f")
		return err
	}}
	got := run(t, c, "boot", "--config", "/some/file")
	if path != "/some/file" || got.code != 2 || strings.Count(got.stderr, "\n") != 2 {
		t.Errorf("got %q, %+v", path, got)
	}
	if got := run(t, c, "boot"); path != "/etc/swarm.yaml" || got.code != 2 {
		t.Errorf("got %q, %+v", path, got)
	}
	c.Boot = func(context.Context, string) error { return errors.New("open store: no") }
	if got := run(t, c, "boot"); got.code != 1 || got.stderr != "open store: no\n" {
		t.Errorf("got %+v", got)
	}
	c.Boot = func(context.Context, string) error { return fmt.Errorf("run replica: %w", sickDiskError{}) }
	if got := run(t, c, "boot"); got.code != 74 || got.stderr != "run replica: sick\n" {
		t.Errorf("got %+v", got)
	}
	c.Boot = func(ctx context.Context, _ string) error {
		p, _ := os.FindProcess(os.Getpid())
		_ = p.Signal(os.Interrupt)
		<-ctx.Done()
		return ctx.Err()
	}
	if got := run(t, c, "boot"); got.code != 0 || got.stderr != "" {
		t.Errorf("after a signal: got %+v", got)
	}
}

func TestRun_ConfigCheckNeedsNoServer(t *testing.T) {
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/skep.sock")
	file := filepath.Join(t.TempDir(), "swarm.yaml")
	for _, tt := range []struct {
		text string
		want result
	}{
		{"swarm: {init: }\n", result{0, file + ": no problems\n", ""}},
		{"swarm: {x: 1}\nlog: 5\n", result{2, "", file + ":1:9: swarm.x: unknown key; want one of listen, advertise, data_path, availability, labels, generic_resources, init, join\n" + file + ":2:6: log: is a number; want a mapping (key: value)\n"}},
	} {
		if err := os.WriteFile(file, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := run(t, cli.Config{}, "config", "check", file); got != tt.want {
			t.Errorf("%q: got %+v", tt.text, got)
		}
	}
	for _, command := range []string{"check", "show"} {
		if got := run(t, cli.Config{}, "config", command, "/nowhere"); got.code != 2 {
			t.Errorf("%s: got %+v", command, got)
		}
	}
	if err := os.WriteFile(file, []byte("log: {level: debug}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := run(t, cli.Config{}, "config", "show", file); got.code != 0 || !strings.Contains(got.out, "level: debug\n  format: text\n") {
		t.Errorf("got %+v", got)
	}
}

func TestRun_VersionAndCompletion(t *testing.T) {
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/skep.sock")
	if got := run(t, cli.Config{}, "--version"); got.out != "skep version 1.2.3, build abc\n" {
		t.Errorf("got %+v", got)
	}
	if got := run(t, cli.Config{}, "completion", "bash"); got.code != 0 || !strings.Contains(got.out, "complete -o default") {
		t.Errorf("got %d, %.80q", got.code, got.out)
	}
	if got := run(t, cli.Config{}, "__complete", "service", "cr"); !strings.HasPrefix(got.out, "create\t") {
		t.Errorf("got %+v", got)
	}
}

func TestRun_ManualIsTheSameForAll(t *testing.T) {
	t.Setenv("HOME", "/home/somebody")
	dir := filepath.Join(t.TempDir(), "man1")
	if r := run(t, cli.Config{Version: "1.2"}, "manual", dir); r.code != 0 {
		t.Fatalf("got %+v", r)
	}
	for name, want := range map[string]string{
		"skep.1": "skep.sock", "skep-boot.1": "/etc/swarm.yaml", "skep-service-create.1": `--replicas`, "skep-network-check.1": "Skep 1.2",
		"skep-volume-move.1": "skep volume move shop_pg wrk2",
	} {
		page, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || !bytes.Contains(bytes.ReplaceAll(page, []byte(`\-`), []byte("-")), []byte(want)) || bytes.Contains(page, []byte("somebody")) {
			t.Errorf("%s: %v, want %q in it and no user:\n%s", name, err, want, page)
		}
	}
}

func TestRun_HelloExitsWithTheRequestedCode(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	_ = l.Close()
	done := make(chan result, 1)
	go func() { done <- run(t, cli.Config{}, "hello", "--listen", addr) }()
	for {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/exit?code=42", nil)
		if res, err := http.DefaultClient.Do(req); err == nil {
			_ = res.Body.Close()
			break
		}
		time.Sleep(time.Millisecond)
	}
	if got := <-done; got.code != 42 || got.stderr != "" {
		t.Errorf("got %+v", got)
	}
}

func TestRun_JoinTokenNamesSkep(t *testing.T) {
	serveAPI(t, map[string]any{
		"/swarm":    swarm.Swarm{JoinTokens: swarm.JoinTokens{Worker: "SWMTKN-1-x"}},
		"/info":     system.Info{Swarm: swarm.Info{NodeID: "n1", NodeAddr: "10.0.0.1"}},
		"/nodes/n1": swarm.Node{ManagerStatus: &swarm.ManagerStatus{Addr: "10.0.0.1:2377"}},
	})
	got := run(t, cli.Config{}, "swarm", "join-token", "worker")
	if want := "To add a worker to this swarm, run the following command:\n\n    skep swarm join --token SWMTKN-1-x 10.0.0.1:2377\n\n"; got.out != want {
		t.Errorf("got %+v", got)
	}
}

func task(service string, state, desired swarm.TaskState, message, err string) swarm.Task {
	return swarm.Task{
		ServiceID: service, DesiredState: desired,
		Status: swarm.TaskStatus{State: state, Message: message, Err: err},
	}
}

func TestRun_StatusIsOneScreen(t *testing.T) {
	service := func(id, name string, running, desired uint64) swarm.Service {
		return swarm.Service{
			ID: id,
			Spec: swarm.ServiceSpec{
				Annotations:  swarm.Annotations{Name: name},
				TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "skep/hello:latest@sha256:0123"}},
			},
			Endpoint:      swarm.Endpoint{Ports: []swarm.PortConfig{{Protocol: "tcp", PublishedPort: 8080, TargetPort: 80}}},
			ServiceStatus: &swarm.ServiceStatus{RunningTasks: running, DesiredTasks: desired},
		}
	}
	serveAPI(t, map[string]any{
		"/info": system.Info{
			Name: "mgr1", ServerVersion: "1.2.3", KernelVersion: "6.1", Architecture: "x86_64", ContainersRunning: 3, Images: 1,
			Swarm: swarm.Info{
				NodeID: "n1", LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true, Managers: 1, Nodes: 2,
				Cluster: &swarm.ClusterInfo{ID: "c1"},
			},
		},
		"/nodes": []swarm.Node{
			{Description: swarm.NodeDescription{Hostname: "wrk1"}, Spec: swarm.NodeSpec{Role: "worker", Availability: "active"}, Status: swarm.NodeStatus{State: "down", Message: "heartbeat failure"}},
			{Description: swarm.NodeDescription{Hostname: "mgr1"}, Spec: swarm.NodeSpec{Role: "manager", Availability: "active"}, Status: swarm.NodeStatus{State: "ready"}, ManagerStatus: &swarm.ManagerStatus{Leader: true, Reachability: swarm.ReachabilityReachable}},
		},
		"/services": []swarm.Service{service("s1", "web", 3, 3), service("s2", "api", 1, 3)},
		"/tasks": []swarm.Task{
			task("s1", swarm.TaskStateFailed, swarm.TaskStateShutdown, "", "old"),
			task("s2", swarm.TaskStateRunning, swarm.TaskStateRunning, "started", ""),
			task("s2", swarm.TaskStatePending, swarm.TaskStateRunning, "pending task scheduling", "no suitable node"),
			task("s2", swarm.TaskStatePending, swarm.TaskStateRunning, "pending task scheduling", "no suitable node"),
			task("s2", swarm.TaskStateFailed, swarm.TaskStateShutdown, "started", "task: non-zero exit (1)"),
		},
	})
	got := run(t, cli.Config{}, "status")
	want := `NODE        mgr1  n1
VERSION     1.2.3, API 1.51, 6.1, x86_64
SWARM       c1, 1 of 2 nodes is a manager
CONTAINERS  3 running, 0 stopped; 1 image

NODE  STATUS  AVAILABILITY  ROLE
mgr1  ready   active        leader
wrk1  down    active        worker

SERVICE  MODE        RUNNING  IMAGE              PORTS
api      replicated  1/3      skep/hello:latest  8080->80/tcp
web      replicated  3/3      skep/hello:latest  8080->80/tcp

PROBLEMS
  node wrk1 is down: heartbeat failure
    -> on wrk1: systemctl start skep  # or switch the machine on, or unlock the node; if it is gone permanently, on a manager: skep node rm wrk1
  service api: 1 of 3 tasks run
    pending: no suitable node
    failed: task: non-zero exit (1)
    -> skep service ps --no-trunc api; skep service logs --since 24h api
`
	if diff := cmp.Diff(want, got.out); diff != "" || got.code != 0 {
		t.Errorf("got %d, %s: %s", got.code, got.stderr, diff)
	}
}

func TestRun_StatusShowsWhatTheNodeFindsWrong(t *testing.T) {
	serveAPI(t, map[string]any{
		"/info":          system.Info{Warnings: []string{"WARNING: the disk is full."}, Swarm: swarm.Info{LocalNodeState: swarm.LocalNodeStateActive}},
		"/skep/problems": []problems.Problem{{What: "the disk is full", Hint: "docker system prune"}},
	})
	got := run(t, cli.Config{}, "status")
	if !strings.HasSuffix(got.out, "PROBLEMS\n  the disk is full\n    -> skep system prune\n") {
		t.Errorf("got %+v", got)
	}
}

func TestRun_StatusOfANodeInNoSwarm(t *testing.T) {
	serveAPI(t, map[string]any{"/info": system.Info{Name: "mgr1", Swarm: swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive}}})
	got := run(t, cli.Config{}, "status")
	if got.code != 0 || !strings.Contains(got.out, "SWARM       inactive\n") || !strings.Contains(got.out, "skep swarm init") {
		t.Errorf("got %+v", got)
	}
}

// TestRun_MisuseEndsAsWithTheRealClient compares with the docker client of the
// machine, in its exit code and, but for the name, in its words.
func TestRun_MisuseEndsAsWithTheRealClient(t *testing.T) {
	docker := needs.Program(t, "docker")
	is, err := exec.CommandContext(t.Context(), docker, "--version").Output()
	if err != nil || !strings.Contains(string(is), "version 28.") && !strings.Contains(string(is), "version 29.") {
		needs.Missing(t, "older clients say other things: %s %v", is, err)
	}
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/skep.sock")
	const ownCommand = "  add         Create a swarm from machines, or add them to one\n"
	name := strings.NewReplacer("docker", "X", "Docker", "X", "skep", "X", "Skep", "X", ownCommand, "")
	for _, line := range []string{
		"service create", "service create --replicas x img", "service create --nope img", "node", "xyzzy", "service xyzzy", "run",
		"run --memory xx img", "swarm join", "node ls x", "stack deploy", "exec", "--nope", "secret create a /nonexistent",
		"container rm", "logs", "network create", "service update --replicas -1 x", "config rm", "swarm update x", "stack ps",
	} {
		args := strings.Fields(line)
		cmd := exec.CommandContext(t.Context(), docker, args...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		_ = cmd.Run()
		got := run(t, cli.Config{}, args...)
		if got.code != cmd.ProcessState.ExitCode() {
			t.Errorf("%s: got %d, docker %d", line, got.code, cmd.ProcessState.ExitCode())
		}
		if diff := cmp.Diff(name.Replace(stderr.String()), name.Replace(got.stderr)); diff != "" {
			t.Errorf("%s: %s", line, diff)
		}
	}
}

func TestRun_ConnectsToTheLocalNodeByDefault(t *testing.T) {
	dir := t.TempDir()
	inspect := []string{"context", "inspect", "--format", "{{.Name}} {{.Endpoints.docker.Host}}"}
	for _, tt := range []struct {
		env, flag []string
		want      string
	}{
		{nil, nil, "default " + cli.DefaultHost},
		{nil, []string{"--context", "default"}, "default " + cli.DefaultHost},
		{nil, []string{"-H", "tcp://10.0.0.1:2376"}, "default tcp://10.0.0.1:2376"},
		{[]string{"DOCKER_HOST", "unix:///x"}, nil, "default unix:///x"},
		{[]string{"DOCKER_CONTEXT", "default"}, nil, "default " + cli.DefaultHost},
	} {
		t.Setenv("DOCKER_HOST", "")
		t.Setenv("DOCKER_CONTEXT", "")
		if tt.env != nil {
			t.Setenv(tt.env[0], tt.env[1])
		}
		args := append(append([]string{"--config", dir}, tt.flag...), inspect...)
		if got := run(t, cli.Config{}, args...); strings.TrimSpace(got.out) != tt.want || got.code != 0 {
			t.Errorf("%v %v: got %+v", tt.env, tt.flag, got)
		}
	}
}

func TestRun_HelpBeginsWithOwnCommands(t *testing.T) {
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/skep.sock")
	got := run(t, cli.Config{}, "--help").out
	if names := subcommands(got); len(names) == 0 || names[0] != "status" || strings.Count(got, "\n  backup ") != 1 || !strings.Contains(got, "\n  image write ") {
		t.Errorf("got %s", got)
	}
}

func TestRun_JoinTokenPrintsNoCommandWithoutAToken(t *testing.T) {
	for _, token := range []string{"", api.HiddenToken} {
		serveAPI(t, map[string]any{"/swarm": swarm.Swarm{JoinTokens: swarm.JoinTokens{Worker: token}}})
		if got := run(t, cli.Config{}, "swarm", "join-token", "-q", "worker"); got.code != 1 || got.out != "" || !strings.Contains(got.stderr, "only an admin") {
			t.Errorf("token %q: got %+v", token, got)
		}
	}
}

func TestRun_RefusesAHugeRangeOfPortsAtOnce(t *testing.T) {
	serveAPI(t, nil)
	for line, refused := range map[string]bool{
		"service create -p 1-30000:1-30000 app":              true,
		"service update app --publish-add=1-3001:1-3001/udp": true,
		"service create -p 1-10:1-10 app -p 1-30000:1-30000": false, // an argument of the program
	} {
		if got := run(t, cli.Config{}, strings.Fields(line)...); strings.Contains(got.stderr, "can publish at most 3000") != refused {
			t.Errorf("%s: got %+v", line, got)
		}
	}
}

func TestRun_HelpOfDeployDoesNotCompareItWithItself(t *testing.T) {
	serveAPI(t, nil)
	if got := run(t, cli.Config{}, "stack", "deploy", "--help"); strings.Contains(strings.Join(strings.Fields(got.out), " "), "unless skep stack deploy") {
		t.Error(got.out)
	}
}

func TestVolumeUpdate_WithoutOptionsNamesThem(t *testing.T) {
	serveAPI(t, map[string]any{"/volumes/pg": map[string]string{"Name": "pg"}})
	got := run(t, cli.Config{}, "volume", "update", "pg")
	if got.code != 1 || !strings.Contains(got.stderr, "can only update cluster volumes") || !strings.Contains(got.stderr, "-o KEY=VALUE") {
		t.Errorf("got %+v", got)
	}
}
