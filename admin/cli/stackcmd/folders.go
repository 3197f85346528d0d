package stackcmd

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/docker/cli/cli/command"

	"skep/admin/cli/api"
	"skep/admin/cli/folders"
	"skep/admin/stack/composefile"
)

// planFolders rewrites a project for nodes that lack its folder, and prints what its mounts become.
func planFolders(ctx context.Context, docker command.Cli, p *composefile.Project, o composefile.Options) (*folders.Plan, error) {
	project := folders.Project{Project: p, Dir: o.Dir, Home: o.Variables["HOME"]}
	if name := o.Files[0].Name; name != stdinName {
		project.File = filepath.Join(o.Dir, filepath.Base(name))
	}
	plan, err := folders.Prepare(ctx, docker.Client, project)
	if err != nil {
		return nil, err
	}
	for _, line := range plan.Lines() {
		fmt.Fprintln(docker.Out(), api.Printable(line))
	}
	return plan, nil
}
