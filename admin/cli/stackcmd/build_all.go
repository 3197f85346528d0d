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

// buildAll builds the images of a project's services, in the order of its builds.
func (d *deployer) buildAll(ctx context.Context, project compose.Project) error {
	for _, b := range project.Builds {
		if !d.build {
			warn(d.docker, b.Place+": the service gets "+b.Image+" as it is: --build builds it first")
			continue
		}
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
		d.docker.SetIn(streams.NewIn(io.NopCloser(strings.NewReader(b.Dockerfile))))
		if err := runBuild(ctx, &buildCli{Cli: d.docker, inline: inline}, append(args, b.Args...)); err != nil {
			warn(d.docker, b.Place+": the build has failed, so nothing is deployed")
			return err
		}
	}
	return nil
}
