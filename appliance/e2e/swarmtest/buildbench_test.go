package swarmtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkBuild is `docker build` of ten steps that each make a new layer and take no time
// themselves. A step should cost at most 0.2 s.
func BenchmarkBuild(b *testing.B) {
	const steps = 10
	b.Setenv("DOCKER_BUILDKIT", "0")
	n := nodetest.New(b, nodeBinary(b), "build", nodetest.File)
	n.Start(b)
	docker := n.CLI(b, dockerCLI(b))
	docker.LoadBusybox()
	for _, kind := range []struct{ name, step, flag string }{
		{"run", "RUN touch /%d-%d\n", "--no-cache"},
		{"copy", "COPY Dockerfile /%d-%d\n", "--no-cache"},
		{"cached", "RUN touch /%[1]d\n", "--rm"},
	} {
		b.Run(kind.name, func(b *testing.B) {
			dir, round := b.TempDir(), 0
			build := func() {
				var text strings.Builder
				for i := range steps {
					fmt.Fprintf(&text, kind.step, i, round)
				}
				round++
				if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM busybox\n"+text.String()), 0o600); err != nil {
					b.Fatal(err)
				}
				docker.Run("build", kind.flag, dir)
			}
			build()
			for b.Loop() {
				build()
			}
			b.ReportMetric(b.Elapsed().Seconds()/float64(b.N*steps), "s/step")
		})
	}
}

// BenchmarkRebuild is buildx after a change to one of 10,000 files, on a node and on dockerd in turns.
func BenchmarkRebuild(b *testing.B) {
	timeBuildx(b, 10000, func(p project) { p.write("0/0", time.Now().String()) })
}

// BenchmarkCachedBuild is the same for 20,000 files, of which none has changed.
func BenchmarkCachedBuild(b *testing.B) { timeBuildx(b, 20000, func(project) {}) }

func timeBuildx(b *testing.B, files int, edit func(project)) {
	b.Helper()
	s := nodetest.NewSwarm(b, nodeBinary(b), "")
	engines := map[string]*nodetest.Node{"skep": s.Add(b, "skep", ""), "dockerd": s.Add(b, "dockerd", "")}
	engines["skep"].Start(b)
	engines["dockerd"].StartDockerd(b)
	p := project{b: b, dir: b.TempDir()}
	p.write("Dockerfile", "FROM busybox\nCOPY . /app\n")
	p.writeMany(".", files)
	took := map[string][]time.Duration{}
	// An engine recognises a context by an ID in the client's configuration. A new client would send all files again.
	clients := map[string]*nodetest.CLI{}
	build := func(name string) {
		p.cli = clients[name]
		began := time.Now()
		p.run("build", "-t", "app", ".")
		took[name] = append(took[name], time.Since(began))
	}
	for name, n := range engines {
		n.CLI(b, dockerCLI(b)).LoadBusybox()
		clients[name] = n.CLI(b, os.Getenv("SKEP_BUILDX"))
		build(name)
	}
	for b.Loop() {
		edit(p)
		build("skep")
		build("dockerd")
	}
	for name, times := range took {
		median(b, times[1:], name) // the first has sent all files
	}
}
