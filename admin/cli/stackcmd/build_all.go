package stackcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/streams"

	"skep/admin/compose"
)

// buildAll builds the images of a project's services, by running the build command once for each. project.Builds is
// already sorted so that an image comes after those that it uses. Without --build, it only warns of each build.
func (d *deployer) buildAll(ctx context.Context, project compose.Project) error {
	for _, b := range project.Builds {
		if !d.build {
			warn(d.docker, b.Place+": the service gets "+b.Image+" as it is: --build builds it first")
			continue
		}
		// A build secret with a file is passed by its path. One without a file is passed in memory.
		var args []string
		inline := map[string][]byte{}
		for _, id := range slices.Sorted(maps.Keys(b.Secrets)) {
			if data, hasNoFile := project.Inline[b.Secrets[id]]; hasNoFile {
				inline[id] = data
			} else { // the flag's value is a line of CSV
				args = append(args, "--secret=id="+id+`,"src=`+strings.ReplaceAll(b.Secrets[id], `"`, `""`)+`"`)
			}
		}
		fmt.Fprintln(d.docker.Out(), "Building image", b.Image)
		// The build reads a Dockerfile that is written in the Compose file from its standard input.
		d.docker.SetIn(streams.NewIn(io.NopCloser(strings.NewReader(b.Dockerfile))))
		if err := runBuild(ctx, &buildCli{Cli: d.docker, inline: inline}, append(args, b.Args...)); err != nil {
			warn(d.docker, b.Place+": the build has failed, so nothing is deployed")
			return err
		}
	}
	return nil
}
