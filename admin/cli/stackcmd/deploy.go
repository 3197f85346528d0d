package stackcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/admin/cli/api"
	"skep/admin/cli/buildcmd"
	"skep/admin/cli/folders"
	"skep/admin/stack/composefile"
)

// deployer runs docker's command on the translated file.
type deployer struct {
	input
	docker    command.Cli
	dockerRun func(*cobra.Command, []string) error
	build     bool
	folders   *folders.Plan
}

func extendDeploy(cmd *cobra.Command, docker command.Cli) {
	d := &deployer{docker: docker, dockerRun: cmd.RunE}
	d.addFlags(cmd)
	cmd.Flags().BoolVar(&d.build, "build", false, "Build the images of services that have build (default true, unless docker stack deploy accepts the file)")
	cmd.RunE = d.run
}

func (d *deployer) run(cmd *cobra.Command, args []string) error {
	if strings.Trim(args[0], " \t\n\"'") == "" {
		return d.dockerRun(cmd, args) // which refuses the name
	}
	p, o, err := d.loadFor(cmd, d.docker, args[0])
	if err != nil {
		return err
	}
	if d.folders, err = planFolders(cmd.Context(), d.docker, &p, o); err != nil {
		return err
	}
	warn(d.docker, p.Warnings...)
	if !cmd.Flags().Changed("build") {
		d.build = p.Specification
	}
	if err = d.deploy(cmd, args, p); err != nil {
		return err
	}
	if why := d.folders.Tidy(cmd.Context()); why != nil {
		warn(d.docker, "the swarm keeps files of earlier deployments: "+why.Error())
	}
	if why := keep(cmd.Context(), d.docker, args[0], o.Files); why != nil {
		fmt.Fprintln(d.docker.Err(), "The stack is deployed, but does not keep its file for the dashboard:", api.Printable(why.Error()))
	}
	return nil
}

func (d *deployer) deploy(cmd *cobra.Command, args []string, p composefile.Project) error {
	if len(p.Inline) > 0 { // docker's command takes data only from files
		dir, err := os.MkdirTemp("", "skep-stack-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if err = writeInline(p, dir); err != nil {
			return err
		}
	}
	if err := d.buildAll(cmd.Context(), p.Builds); err != nil {
		return err
	}
	text, err := composefile.Print(p.Config)
	if err != nil {
		return err
	}
	if files, ok := cmd.Flag(filesFlag).Value.(pflag.SliceValue); ok {
		_ = files.Replace([]string{"-"}) // a list of texts takes any
	}
	d.setInput(text)
	if err = d.folders.Send(cmd.Context()); err != nil {
		return err
	}
	defer hideVariables(p.Config)()
	return d.sendServices(cmd, args, p.Config.Services)
}

// sendServices runs docker's command. The new volumes are filled before it waits for the tasks.
func (d *deployer) sendServices(cmd *cobra.Command, args []string, services []types.ServiceConfig) error {
	cli, ok := d.docker.(api.Interceptor)
	if !ok {
		return d.dockerRun(cmd, args)
	}
	whole := cmd.Context()
	ctx, stop := context.WithCancel(whole)
	defer stop()
	cmd.SetContext(ctx)
	defer cmd.SetContext(whole)
	var unfilled error
	ordered := newInOrder(&untilEnded{APIClient: d.docker.Client(), out: d.docker.Out()}, args[0], services)
	ordered.warn = func(warnings ...string) { warn(d.docker, warnings...) }
	ordered.allSent = func() {
		if unfilled = d.folders.Fill(ctx, d.docker); unfilled != nil {
			stop()
		}
	}
	defer cli.Intercept(ordered)()
	err := d.dockerRun(cmd, args)
	return cmp.Or(unfilled, err)
}

func (d *deployer) setInput(text []byte) {
	d.docker.SetIn(streams.NewIn(io.NopCloser(bytes.NewReader(text))))
}

func (d *deployer) buildAll(ctx context.Context, builds []composefile.Build) error {
	for _, b := range builds {
		if !d.build {
			warn(d.docker, b.Place+": the service gets "+b.Image+" as it is: --build builds it first")
			continue
		}
		var args []string
		for _, id := range slices.Sorted(maps.Keys(b.Secrets)) {
			args = append(args, "--secret=id="+id+",src="+b.Secrets[id])
		}
		fmt.Fprintln(d.docker.Out(), "Building image", b.Image)
		d.setInput([]byte(b.Dockerfile))
		if err := buildcmd.Run(ctx, d.docker, append(args, b.Args...)); err != nil {
			warn(d.docker, b.Place+": the build has failed, so nothing is deployed")
			return err
		}
	}
	return nil
}

// hideVariables unsets the variables that a service sets to nothing, because docker's loader would give
// it their values. It returns a function that sets them again.
func hideVariables(c *types.Config) (restore func()) {
	hidden := map[string]string{}
	for _, s := range c.Services {
		for name, value := range s.Environment {
			if own := os.Getenv(name); own != "" && value != nil && *value == "" && os.Unsetenv(name) == nil {
				hidden[name] = own
			}
		}
	}
	return func() {
		for name, value := range hidden {
			_ = os.Setenv(name, value) // it was set before
		}
	}
}
