package appliance_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
