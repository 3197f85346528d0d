package swarmtest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkImages times commands on a node with many images, and the build of a large layer.
func BenchmarkImages(b *testing.B) {
	const images = 500
	s := nodetest.NewSwarm(b, nodeBinary(b), "")
	programs, err := os.ReadFile(nodeBinary(b))
	noError(b, err)
	for _, engine := range []string{"skep", "dockerd"} {
		b.Run(engine, func(b *testing.B) {
			n := s.Add(b, engine, "")
			if engine == "skep" {
				n.Start(b)
			} else {
				n.StartDockerd(b)
			}
			docker, e := n.CLI(b, dockerCLI(b)), &timedEngine{b: b, Client: n.Engine(b)}
			docker.LoadBusybox()
			docker.Run("create", "--name", "base", "busybox")
			var names []string
			for i := range images {
				names = append(names, fmt.Sprint("many", i, ":1"))
				_, commitErr := e.ContainerCommit(b.Context(), "base", client.ContainerCommitOptions{Reference: names[i], Comment: names[i]})
				noError(b, commitErr)
			}
			e.time("df", 5, func(int) { docker.Run("system", "df") })
			e.time("rmi", 1, func(int) { docker.Run(append([]string{"rmi"}, names...)...) })

			p := project{b: b, dir: b.TempDir(), cli: n.CLI(b, os.Getenv("SKEP_BUILDX"))}
			p.write("Dockerfile", "FROM busybox\nCOPY . /app\n")
			for i := range 10 {
				noError(b, os.WriteFile(filepath.Join(p.dir, fmt.Sprint(i)), programs[:20<<20], 0o600))
			}
			p.run("build", ".") // sends the files
			e.time("layer", 3, func(int) {
				p.write("edit", time.Now().String())
				p.run("build", ".")
			})
		})
	}
}
