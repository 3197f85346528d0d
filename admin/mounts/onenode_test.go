package mounts

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
)

// withReader returns a project in which the service web has Docker's socket and some more keys.
func withReader(keys, others string) string {
	return "services: {web: {image: w, volumes: ['/run/docker.sock:/s'], " + keys + "}, " + others + "}"
}

func TestDecide_KeepsAProjectWithItsReaderOfTheSocket(t *testing.T) {
	const app = "app: {image: a}"
	on := func(constraint string) string { return "deploy: {placement: {constraints: [" + constraint + "]}}" }
	socket := swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "bind", Source: "/run/docker.sock", Target: "/s"}}}
	pinnedTo := func(id string) func(*Swarm) {
		return func(s *Swarm) {
			spec := s.Services["s_web"]
			spec.TaskTemplate = swarm.TaskSpec{ContainerSpec: &socket, Placement: &swarm.Placement{Constraints: []string{"node.id==" + id}}}
			s.Services["s_web"] = spec
		}
	}
	for name, tt := range map[string]struct {
		text      string
		stackFile bool
		change    func(*Swarm)
		// node is that of the service app, or "" for any.
		node, says string
	}{
		"a new project":             {text: withReader("", app), node: "A", says: "web reads Docker's socket, which lists only the containers of its node, so the project runs on a"},
		"replicas":                  {text: withReader("", "app: {image: a, scale: 3}"), node: "A"},
		"a constraint of another":   {text: withReader("", app+", db: {image: d, "+on("node.hostname==b")+"}"), node: "B"},
		"a path of one node":        {text: withReader("", app+", db: {image: d, volumes: ['/srv:/d']}"), change: func(s *Swarm) { s.Nodes[1].Paths.Existing = []string{"/run/docker.sock", "/srv"} }, node: "B"},
		"it gains the reader":       {text: withReader("", app), change: func(s *Swarm) { s.Nodes[1].Runs = []string{"s_app"} }, node: "B"},
		"it keeps its node":         {text: withReader("", app), change: pinnedTo("B"), node: "B"},
		"its node is down":          {text: withReader("", app), change: func(s *Swarm) { pinnedTo("B")(s); s.Nodes[1].member.Status.State = "down" }, node: "B"},
		"its node is drained":       {text: withReader("", app), change: func(s *Swarm) { pinnedTo("B")(s); s.Nodes[1].member.Spec.Availability = "drain" }, node: "A"},
		"its node is gone":          {text: withReader("", app), change: pinnedTo("C"), node: "A"},
		"a global service":          {text: withReader("", "app: {image: a, deploy: {mode: global}}")},
		"a global reader":           {text: withReader("deploy: {mode: global}", app)},
		"a reader of the swarm":     {text: withReader(on("node.role == manager"), app)},
		"a stack file":              {text: withReader("", app), stackFile: true},
		"constraints that conflict": {text: withReader(on("node.hostname==a"), "app: {image: a, "+on("node.hostname==b")+"}"), says: "app can run on b; web can run on a"},
		"replicas that must spread": {text: withReader("", "app: {image: a, deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}"), says: "the replicas of app need several nodes"},
		"it already runs on two nodes": {text: withReader("", app), says: "does not see the project's containers on b", change: func(s *Swarm) {
			s.Services["s_web"] = swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &socket}}
			s.Nodes[0].Runs, s.Nodes[1].Runs = []string{"s_web"}, []string{"s_app"}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			project, err := compose.Load(compose.Options{
				Files: []compose.Source{{Text: []byte(tt.text)}}, Dir: dir, Stack: "s", Specification: !tt.stackFile, Variables: map[string]string{},
				ReadFile: func(string, bool) ([]byte, error) { return nil, os.ErrNotExist },
			})
			if err != nil {
				t.Fatal(err)
			}
			in := Input{Project: &project, Swarm: NewSwarm("s", world{}.known())}
			for _, n := range in.Swarm.Nodes {
				n.Answered, n.Paths.Existing = true, []string{"/run/docker.sock"}
			}
			if tt.change != nil {
				tt.change(in.Swarm)
			}
			p, err := Decide(in)
			if err != nil {
				if tt.says == "" || !strings.Contains(err.Error(), tt.says) {
					t.Fatalf("got %v, want %q", err, tt.says)
				}
				return
			}
			Rewrite(in, p)
			lines, _ := p.Lines(in)
			if said := strings.Join(slices.Concat(lines, project.Warnings.Texts()), "\n"); !strings.Contains(said, tt.says) {
				t.Errorf("it says %q, want %q", said, tt.says)
			}
			var node string
			for _, s := range services(&project) {
				if s.Name == "app" && len(s.Deploy.Placement.Constraints) > 0 {
					node = strings.TrimPrefix(strings.Join(s.Deploy.Placement.Constraints, " "), "node.id==")
				}
			}
			if node != tt.node {
				t.Errorf("app runs on %q, want %q", node, tt.node)
			}
		})
	}
}
