package swarmtest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// builtSite is a project with one page in its image. It takes the number of replicas.
const builtSite = `services:
  web:
    build: .
    init: true
    command: [httpd, -f, -h, /site]
    ports: ["8080:80"]
    deploy: {replicas: %d}
`

// project is a folder in which a command line deploys.
type project struct {
	b   *testing.B
	dir string
	cli *nodetest.CLI
}

func (p project) write(name, text string) {
	noError(p.b, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
}

func (p project) run(args ...string) {
	cmd := p.cli.Command(args...)
	cmd.Dir = p.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		p.b.Fatalf("%q: %v\n%s", args, err, out)
	}
}

// allServe reports whether each node answers with a text so often in a row that every replica has.
func allServe(nodes []*nodetest.Node, replicas int, text string) bool {
	for _, n := range nodes {
		for range replicas {
			client := n.Client()
			client.Timeout = 200 * time.Millisecond // a request that meets a stopping task is asked again
			resp, err := client.Get(fmt.Sprintf("http://%s:8080/", n.Addr))
			if err != nil {
				return false
			}
			body, _ := io.ReadAll(resp.Body)
			if resp.Body.Close(); string(body) != text {
				return false
			}
		}
	}
	return true
}

// timeEdits reports the time from an edit of the page until all nodes serve it. settle ends each round.
func (p project) timeEdits(nodes []*nodetest.Node, replicas int, deploy, settle []string) {
	p.write("Dockerfile", "FROM busybox\nCOPY index.html /site/\n")
	p.write("compose.yaml", fmt.Sprintf(builtSite, replicas))
	var times, commands []time.Duration
	for round := range 6 {
		text, began := fmt.Sprint("edition ", round), time.Now()
		p.write("index.html", text)
		p.run(deploy...)
		commands = append(commands, time.Since(began))
		every(p.b, func() bool { return allServe(nodes, replicas, text) })
		times = append(times, time.Since(began))
		p.run(settle...)
	}
	median(p.b, times[1:], "edit") // the first has made the network
	median(p.b, commands[1:], "command")
}

// BenchmarkDeploy is the time from one edited line to its being served, with skep stack deploy on three
// nodes and with docker compose up on one, and the time of a deploy that changes nothing.
func BenchmarkDeploy(b *testing.B) {
	onSkep := func(b *testing.B) (project, []*nodetest.Node) {
		b.Helper()
		s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
		s.Form(b, "m1", "w1", "w2")
		s.Nodes()[0].CLI(b, dockerCLI(b)).LoadBusybox()
		return project{b: b, dir: b.TempDir(), cli: s.Nodes()[0].CLI(b, nodeBinary(b))}, s.Nodes()
	}
	wait := strings.Fields("stack deploy --resolve-image never site")
	for _, replicas := range []int{1, 3} {
		b.Run(fmt.Sprint("replicas=", replicas), func(b *testing.B) {
			p, nodes := onSkep(b)
			p.timeEdits(nodes, replicas, strings.Fields("stack deploy --detach site"), wait)
		})
	}
	b.Run("compose", func(b *testing.B) {
		b.Setenv("DOCKER_BUILDKIT", "0") // BuildKit would need buildx
		n := nodetest.NewSwarm(b, nodeBinary(b), "").Add(b, "dockerd", "")
		n.StartDockerd(b)
		n.CLI(b, dockerCLI(b)).LoadBusybox()
		p := project{b: b, dir: b.TempDir(), cli: n.CLI(b, os.Getenv("SKEP_COMPOSE"))}
		p.timeEdits([]*nodetest.Node{n}, 1, strings.Fields("-p site up -d --build"), strings.Fields("-p site ps"))
	})
	b.Run("unchanged", func(b *testing.B) {
		p, _ := onSkep(b)
		file := "services:\n"
		for i := range 20 {
			file += fmt.Sprintf("  s%[1]d: {image: busybox, init: true, command: [sleep, 1d], volumes: ['v%[1]d:/data']}\n", i)
		}
		file += "volumes:\n"
		for i := range 20 {
			file += fmt.Sprintf("  v%d: {}\n", i)
		}
		p.write("compose.yaml", file)
		var times []time.Duration
		for range 6 {
			began := time.Now()
			p.run("stack", "deploy", "site")
			times = append(times, time.Since(began))
		}
		median(b, times[1:], "deploy") // the first has made the services
	})
}
