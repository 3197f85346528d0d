package folders

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/compose"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
)

// server is a node that has a project in dir, and on which the project is deployed.
type server struct {
	client.APIClient
	dir, volume string
	// onNode is the path of ./app on the node, if the deploy is from another checkout.
	onNode string
	// volumes are those of the swarm.
	volumes                  map[string]mounts.Record
	isOperator, isRolledBack bool
	// spec is nil before the first deploy. Its task has started at now - age.
	spec *swarm.ServiceSpec
	age  time.Duration
}

func (s *server) ContainerInspect(context.Context, string, client.ContainerInspectOptions) (client.ContainerInspectResult, error) {
	state := &container.State{StartedAt: time.Now().Add(-s.age).Format(time.RFC3339Nano)}
	return client.ContainerInspectResult{Container: container.InspectResponse{State: state}}, nil
}

// write gives a file a content, and a time that is age before now.
func (s *server) write(t *testing.T, name, text string, age time.Duration) {
	t.Helper()
	put(t, filepath.Join(s.dir, name), []byte(text))
	if err := os.Chtimes(filepath.Join(s.dir, name), time.Time{}, time.Now().Add(-age)); err != nil {
		t.Fatal(err)
	}
}

func (s *server) commit(t *testing.T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "git init -q && git add -A")
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// input returns what a deploy of a Compose file knows.
func (s *server) input(t *testing.T, text string) mounts.Input {
	t.Helper()
	project, err := compose.Load(compose.Options{
		Files: []compose.Source{{Text: []byte(text)}}, Dir: s.dir, Stack: "s", Specification: true,
		ReadFile: func(string, bool) ([]byte, error) { return nil, os.ErrNotExist },
	})
	node := swarm.Node{ID: "n", Status: swarm.NodeStatus{State: swarm.NodeStateReady}, Spec: swarm.NodeSpec{Availability: swarm.NodeAvailabilityActive}}
	node.Description.Engine.Labels = map[string]string{labelspec.Format: "6"}
	in := mounts.Input{Project: &project, Checkout: mounts.Checkout{Dir: s.dir}, Swarm: mounts.NewSwarm("s", &api.StackSwarm{Nodes: []swarm.Node{node}})}
	if err != nil || lookAtCheckout(&in) != nil {
		t.Fatal(err)
	}
	source := cmp.Or(s.onNode, filepath.Join(s.dir, "app"))
	maps.Copy(in.Swarm.Volumes, s.volumes)
	in.Swarm.Created = time.Now()
	in.Swarm.Nodes[0].Answered, in.Swarm.Nodes[0].Paths.Existing = true, []string{source}
	if s.spec != nil {
		task := swarm.Task{ID: s.age.String(), NodeID: "n", Spec: s.spec.TaskTemplate, Status: swarm.TaskStatus{ContainerStatus: &swarm.ContainerStatus{}}}
		in.Swarm.Services, in.Swarm.Running = map[string]swarm.ServiceSpec{"s_web": *s.spec}, map[string][]swarm.Task{"s_web": {task}}
		in.Swarm.Restricted = s.isOperator
		in.Swarm.Nodes[0].Answered = !s.isOperator
	}
	return in
}

// deploy returns what a deploy does about the task: "restart", "withhold", "warn" or "".
func (s *server) deploy(t *testing.T) string {
	t.Helper()
	in := s.input(t, web(s.volume))
	project, source := in.Project, filepath.Join(s.dir, "app")
	before := in.Swarm.Container(&project.Config.Services[0]).Labels[labelspec.JobInputs]
	p, err := plan(t.Context(), in, nil, onThisMachine)
	if err != nil {
		t.Fatal(err)
	}
	p.client = s
	p.isRolledBack = func() bool { return s.isRolledBack }
	p.restartOutdated(t.Context(), in, onThisMachine)
	c := &swarm.ContainerSpec{Labels: project.Config.Services[0].Labels, Mounts: []mount.Mount{{Type: mount.TypeBind, Source: source, Target: "/app"}}}
	s.spec = &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: c}}
	switch {
	case c.Labels[labelspec.JobInputs] != before:
		return "restart"
	case len(p.Withheld) > 0:
		return "withhold"
	case strings.Contains(strings.Join(project.Warnings.Texts(), "\n"), "may still"):
		return "warn"
	}
	return ""
}

func TestRule7_NoTaskKeepsCodeThatHasChangedOnItsNode(t *testing.T) {
	const readOnly, writable = "./app:/app:ro", "./app:/app"
	for name, tt := range map[string]struct {
		volume, file                           string
		isCommitted, isSame, isPostdated       bool
		noRepository, isOperator, isRolledBack bool
		// again is for the next deploy, after a restart if there was one.
		want, again string
	}{
		"pulled code":                    {volume: readOnly, file: "app/code", isCommitted: true, want: "restart"},
		"an edit on the server":          {volume: readOnly, file: "app/code", want: "restart"},
		"a new build":                    {volume: readOnly, file: "app/dist/main", want: "restart"},
		"a file from the future":         {volume: readOnly, file: "app/code", isPostdated: true, want: "restart", again: "warn"},
		"a new film":                     {volume: readOnly, file: "app/film"},
		"pulled code next to data":       {volume: writable, file: "app/code", isCommitted: true, want: "restart"},
		"a task changes a tracked file":  {volume: writable, file: "app/code"},
		"a task rewrites a tracked file": {volume: writable, file: "app/code", isSame: true, want: "warn", again: "warn"},
		"a revert after a rollback":      {volume: writable, file: "app/code", isSame: true, isRolledBack: true, want: "restart"},
		"a task builds":                  {volume: writable, file: "app/dist/main"},
		"an upload":                      {volume: writable, file: "app/upload"},
		"a committed database":           {volume: writable, file: "app/app.db", isCommitted: true},
		"an operator":                    {volume: writable, file: "app/code", isCommitted: true, isOperator: true, want: "withhold", again: "withhold"},
		"no repository":                  {volume: readOnly, file: "app/code", noRepository: true, want: "warn", again: "warn"},
		"a database's directory":         {volume: writable, file: "app/code", noRepository: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &server{dir: t.TempDir(), volume: tt.volume, isOperator: tt.isOperator, isRolledBack: tt.isRolledBack, age: time.Hour}
			s.write(t, ".gitignore", "dist", 2*time.Hour)
			s.write(t, "app/code", "1", 2*time.Hour)
			if !tt.noRepository {
				s.commit(t)
			}
			s.deploy(t)
			if got := s.deploy(t); got != "" {
				t.Fatalf("without a change: got %q", got)
			}
			text, age := "2", 30*time.Minute
			if tt.isSame {
				text = "1"
			}
			if tt.isPostdated {
				age = -time.Hour
			}
			s.write(t, tt.file, text, age)
			if tt.isCommitted {
				s.commit(t)
			}
			if got := s.deploy(t); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			if tt.want == "restart" {
				s.age = time.Minute
			}
			if got := s.deploy(t); got != tt.again {
				t.Errorf("the next deploy: got %q, want %q", got, tt.again)
			}
		})
	}
}

func TestPlan_TellsAnOperatorTheRemedyThatWorks(t *testing.T) {
	s := &server{dir: t.TempDir(), volume: "./app:/app", isOperator: true}
	s.write(t, "app/code", "1", time.Hour)
	s.deploy(t)
	p, err := plan(t.Context(), s.input(t, web(s.volume)), nil, onThisMachine)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{"the mount of " + s.dir + "/app gives access": true, "a privileged process gives access": false} {
		got := p.Explain(&apiclient.ServerError{Status: http.StatusForbidden, Text: text}).Error()
		if strings.Contains(got, "x-skep: {./app: {as: volume}}") != want {
			t.Errorf("got %s", got)
		}
	}
	_, err = plan(t.Context(), s.input(t, web(s.volume)+"x-skep: {./app: {as: volume}}"), nil, onThisMachine)
	if err == nil || !strings.Contains(err.Error(), "Deploy once as an admin") || strings.Contains(err.Error(), "--allow-empty") {
		t.Errorf("with that line: %v", err)
	}
}

func TestPlan_CopiesANodesFolderWithAVersion(t *testing.T) {
	const file = "services: {web: {image: web, volumes: ['./app:/app']}}\nx-skep: {./app: {as: volume}}"
	s := &server{dir: t.TempDir(), volume: "./app:/app"}
	write := func(ignored string, age time.Duration) {
		s.write(t, "app/.gitignore", ignored, age)
		s.write(t, "app/run.sh", "1", age)
	}
	write("*.db", time.Hour)
	s.deploy(t)
	if p, err := plan(t.Context(), s.input(t, file), nil, onThisMachine); err != nil || len(p.volumes[0].Carried) > 0 {
		t.Errorf("a node's own folder without git may be a database, and is sent (%v)", err)
	}
	s.onNode, s.dir = s.dir+"/app", t.TempDir()
	write("*.db\nuploads", time.Minute)
	s.write(t, "app/app.db", "1", time.Minute)
	if err := os.Chmod(s.dir+"/app/run.sh", 0o700); err != nil {
		t.Fatal(err)
	}
	p, err := plan(t.Context(), s.input(t, file), nil, onThisMachine)
	if err != nil {
		t.Fatal(err)
	}
	if v := p.volumes[0]; len(v.firstEdits) != 2 || len(v.Carried) != 1 || len(v.here.files) != 2 {
		t.Errorf("the edits are %v, and the services carry %v with %v", pathsOf(v.firstEdits), v.Carried, v.here.files)
	}
	s.volumes = map[string]mounts.Record{"s_dir.app": {Exists: true, Filled: true, Labels: map[string]string{labelspec.From: "n:" + s.onNode}}}
	ask := func(context.Context, string, filetree.Question) (filetree.State, error) { return filetree.State{}, nil }
	if _, err = plan(t.Context(), s.input(t, file), ask, onThisMachine); err == nil || !strings.Contains(err.Error(), "skep volume rm s_dir.app") {
		t.Errorf("with an earlier copy: %v", err)
	}
}
