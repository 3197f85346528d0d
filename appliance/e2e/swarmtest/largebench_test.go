package swarmtest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkUnchangedContext is a deploy whose build context has 20,000 unchanged files. In turns, buildx and Compose
// do the same on dockerd.
func BenchmarkUnchangedContext(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1")
	node, peer := s.Nodes()[0], s.Add(b, "dockerd", "")
	peer.StartDockerd(b)
	node.CLI(b, dockerCLI(b)).LoadBusybox()
	peer.CLI(b, dockerCLI(b)).LoadBusybox()
	p := project{b: b, dir: b.TempDir(), cli: node.CLI(b, nodeBinary(b))}
	buildx, compose := p, p
	buildx.cli, compose.cli = peer.CLI(b, os.Getenv("SKEP_BUILDX")), peer.CLI(b, os.Getenv("SKEP_COMPOSE"))
	p.writeMany("app", 20000)
	p.write("Dockerfile", "FROM busybox\nCOPY app /app\n")
	p.write("compose.yaml", "services: {web: {build: ., image: 'app:1', init: true, command: [sleep, 1d]}}\n")
	var own, theirs []time.Duration
	for range 6 {
		began := time.Now()
		p.run("stack", "deploy", "--resolve-image", "never", "site")
		own, began = append(own, time.Since(began)), time.Now()
		buildx.run("build", "-t", "app:1", ".")
		compose.run("-p", "site", "up", "-d", "--no-build")
		theirs = append(theirs, time.Since(began))
	}
	median(b, own[1:], "skep") // the first has sent all files
	median(b, theirs[1:], "dockerd")
}

// BenchmarkManyServices shows how commands grow with a stack. Up to 100 services share a network.
func BenchmarkManyServices(b *testing.B) {
	for _, count := range []int{30, 300} {
		b.Run(fmt.Sprint("services=", count), func(b *testing.B) {
			s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
			s.Form(b, "m1")
			node := s.Nodes()[0]
			node.CLI(b, dockerCLI(b)).LoadBusybox()
			p := project{b: b, dir: b.TempDir(), cli: node.CLI(b, nodeBinary(b))}
			var file strings.Builder
			for i := range count {
				fmt.Fprintf(&file, "  s%d: {image: busybox, init: true, command: [sleep, 1d], networks: [n%d]}\n", i, i/100)
			}
			p.write("compose.yaml", "networks: {n0: {}, n1: {}, n2: {}}\nservices:\n"+file.String())
			const deploy = "stack deploy --resolve-image never many"
			before := node.ProcessorTime(b)
			p.run(strings.Fields(deploy)...)
			b.ReportMetric((node.ProcessorTime(b) - before).Seconds(), "deploy-cpu-s")
			for _, c := range [][2]string{{"again", deploy}, {"status", "status"}, {"logs", "stack logs many"}, {"rm", "stack rm --detach=false many"}} {
				began := time.Now()
				p.run(strings.Fields(c[1])...)
				b.ReportMetric(time.Since(began).Seconds(), c[0]+"-s")
			}
		})
	}
}
