package projecttest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
)

// Runner deploys Compose projects. It is a [Swarm] of Skep, or [Compose] on Docker, so that a test can compare the
// two.
type Runner interface {
	// Engine reaches every container.
	Engine() *client.Client
	// up returns the command that deploys a project.
	up(ctx context.Context, p *Project) *exec.Cmd
	// state lists the project's containers.
	state(ctx context.Context, p *Project) (state, error)
}

// state is a snapshot of a project's containers.
type state struct {
	// running has the IDs of the containers that are to stay, by service.
	running map[string][]string
	// starting is set while a container is on its way. failures counts those that did not make it.
	starting bool
	failures int
	// text has a line for each task or container.
	text string
}

// Swarm is a manager and a worker, on which projects are deployed with skep stack deploy.
type Swarm struct {
	nodes  []*nodetest.Node
	binary string
	engine *client.Client
	// drained is the ID of the node that tasks must leave, or empty.
	drained string
}

// NewSwarm starts the nodes, and gives them the projects' images.
func NewSwarm(tb testing.TB, program []byte, projects []*Project) *Swarm {
	tb.Helper()
	s := &Swarm{binary: nodetest.Binary(tb)}
	machines := nodetest.NewSwarm(tb, s.binary, s.binary)
	s.nodes = []*nodetest.Node{machines.Add(tb, "m1", nodetest.Founder), machines.Add(tb, "w1", nodetest.Joiner)}
	for i, n := range s.nodes {
		// The OS image listens at Docker's socket, too. Each machine has its own /run.
		n.WriteFile(tb, strings.NewReplacer(`skep.sock"]`, `skep.sock", "unix:///run/docker.sock"]`, "level: debug", "level: warn").Replace(n.FileText()))
		if i > 0 {
			n.WriteToken(tb, s.nodes[0])
		}
		coverMissingPaths(tb, n, projects)
		resolveNothing(tb, n)
		n.Start(tb)
		LoadImages(tb, program, projects, n.Engine(tb))
	}
	s.engine = s.nodes[0].Engine(tb)
	if !nodetest.Eventually(func() bool {
		out, _ := s.nodes[0].CLI(tb, s.binary).Try("node", "ls", "--format", "{{.Status}}")
		return strings.Count(out, "Ready") == len(s.nodes)
	}) {
		tb.Fatal("the worker has not joined")
	}
	return s
}

// Engine is that of the manager.
func (s *Swarm) Engine() *client.Client { return s.engine }

func (s *Swarm) up(ctx context.Context, p *Project) *exec.Cmd {
	args := []string{"stack", "deploy", "--resolve-image=never"}
	for _, option := range p.options {
		if option == "-f" {
			option = "-c"
		}
		args = append(args, option)
	}
	cmd := p.onLaptop(ctx, s.binary, append(args, p.Name)...)
	cmd.Env = append(cmd.Env, "DOCKER_HOST="+s.nodes[0].Host())
	return cmd
}

func (s *Swarm) state(ctx context.Context, p *Project) (state, error) {
	ofStack := client.Filters{}.Add("label", "com.docker.stack.namespace="+p.Name)
	services, err := s.engine.ServiceList(ctx, client.ServiceListOptions{Filters: ofStack})
	if err != nil {
		return state{}, err
	}
	names := map[string]string{}
	for _, each := range services.Items {
		for name := range p.Services {
			if each.Spec.Name == p.Name+"_"+strings.ReplaceAll(name, ".", "-") {
				names[each.ID] = name
			}
		}
	}
	tasks, err := s.engine.TaskList(ctx, client.TaskListOptions{Filters: ofStack})
	now, lines := state{running: map[string][]string{}}, []string{}
	for _, t := range tasks.Items {
		name := names[t.ServiceID]
		lines = append(lines, fmt.Sprintf("  %s: task %.6s on node %.6s is %s %s", name, t.ID, t.NodeID, t.Status.State, t.Status.Err))
		switch t.Status.State {
		case swarm.TaskStateRunning:
			if wanted := t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateComplete; wanted && t.NodeID != s.drained {
				now.running[name] = append(now.running[name], t.Status.ContainerStatus.ContainerID)
			}
		case swarm.TaskStatePreparing, swarm.TaskStateStarting:
			now.starting = true
		case swarm.TaskStateFailed, swarm.TaskStateRejected:
			now.failures++
		default:
		}
	}
	now.text = strings.Join(slices.Sorted(slices.Values(lines)), "\n")
	return now, err
}

// Compose is a machine with dockerd, on which projects are started with docker compose up.
type Compose struct {
	machine *nodetest.Node
	engine  *client.Client
}

// NewCompose starts dockerd, and gives it the projects' images.
func NewCompose(tb testing.TB, program []byte, projects []*Project) *Compose {
	tb.Helper()
	c := &Compose{machine: nodetest.NewSwarm(tb, nodetest.Binary(tb), "").Add(tb, "n1", "")}
	resolveNothing(tb, c.machine)
	c.machine.StartDockerd(tb)
	c.engine = c.machine.Engine(tb)
	LoadImages(tb, program, projects, c.engine)
	return c
}

// Engine is that of dockerd.
func (c *Compose) Engine() *client.Client { return c.engine }

func (c *Compose) up(ctx context.Context, p *Project) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Getenv("SKEP_COMPOSE"), slices.Concat(p.options, []string{"--project-name", p.Name, "up", "--detach"})...)
	// Compose needs the project on dockerd's machine. Its other builder needs a plugin.
	cmd.Dir, cmd.Env = p.dir(), append(p.environment(p.root), "DOCKER_HOST="+c.machine.Host(), "DOCKER_BUILDKIT=0")
	return cmd
}

func (c *Compose) state(ctx context.Context, p *Project) (state, error) {
	list, err := c.engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", "com.docker.compose.project="+p.Name)})
	now, lines := state{running: map[string][]string{}}, []string{}
	for _, each := range list.Items {
		name := each.Labels["com.docker.compose.service"]
		lines = append(lines, fmt.Sprintf("  %s: container %.6s is %s", name, each.ID, each.State))
		if each.State == container.StateRunning {
			now.running[name] = append(now.running[name], each.ID)
		}
	}
	now.text = strings.Join(slices.Sorted(slices.Values(lines)), "\n")
	return now, err
}
