package stackcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/admin/cli/apiclient"
	"skep/admin/compose"
)

// deployer runs docker's command on the translated file.
type deployer struct {
	input
	docker    command.Cli
	dockerRun func(*cobra.Command, []string) error
	build     bool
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
	o, first, s, err := d.read(cmd, d.docker, args[0])
	if err != nil {
		return err
	}
	if !cmd.Flags().Changed("build") {
		d.build = first.Specification
	}
	p, err := d.prepare(cmd, s, o, first)
	if err != nil {
		return err
	}
	failure, err := d.deploy(cmd, args, p)
	if err != nil {
		return err
	}
	if why := p.folders.Tidy(cmd.Context()); why != nil {
		warn(d.docker, "the swarm keeps files of earlier deployments: "+why.Error())
	}
	if why := keep(cmd.Context(), d.docker, args[0], o); why != nil {
		fmt.Fprintln(d.docker.Err(), "The stack is deployed, but does not keep its file for the dashboard:", apiclient.Printable(why.Error()))
	}
	return failure
}

// prepare does all that can fail without a change to the stack: it plans, checks and builds.
func (d *deployer) prepare(cmd *cobra.Command, s target, o compose.Options, project compose.Project) (*prepared, error) {
	ctx, look := cmd.Context(), images
	if isSet(cmd, "with-registry-auth") {
		look = imagesWithLogin
	}
	first := look
	if d.build && len(project.Builds) > 0 {
		first = noImages // some of them do not exist yet
	}
	p, err := s.prepare(ctx, o, first)
	if err != nil {
		return nil, err
	}
	if err = p.check(ctx, isSet(cmd, "prune")); err != nil {
		return nil, err
	}
	if err = d.buildAll(ctx, project); err != nil {
		return nil, err
	}
	if first != look {
		if p, err = s.prepare(ctx, o, look); err != nil {
			return nil, err
		}
	}
	p.printMounts()
	warn(d.docker, p.Warnings...)
	return p, nil
}

// isSet returns the value of one of docker's switches.
func isSet(cmd *cobra.Command, name string) bool {
	value, _ := cmd.Flags().GetBool(name) // docker's command defines it
	return value
}

// deploy returns an error if the stack is not deployed, and a failure if it is but does not run.
func (d *deployer) deploy(cmd *cobra.Command, args []string, p *prepared) (failure, err error) {
	if len(p.Inline) > 0 { // docker's command takes data only from files
		dir, noDir := os.MkdirTemp("", "skep-stack-")
		if noDir != nil {
			return nil, noDir
		}
		defer os.RemoveAll(dir)
		if err = writeInline(p.Project, dir); err != nil {
			return nil, err
		}
	}
	text, err := compose.Print(p.Config)
	if err != nil {
		return nil, err
	}
	if files, ok := cmd.Flag(filesFlag).Value.(pflag.SliceValue); ok {
		_ = files.Replace([]string{"-"}) // a list of texts takes any
	}
	d.setInput(text)
	if err = p.folders.Send(cmd.Context()); err != nil {
		return nil, err
	}
	defer hideVariables(p.Config)()
	if isSet(cmd, "detach") {
		return nil, d.sendServices(cmd.Context(), cmd, args, p, func() {})
	}
	return d.sendAndWatch(cmd, args, p)
}

// sendAndWatch runs docker's command, which waits for the services, and ends that wait if one fails.
func (d *deployer) sendAndWatch(cmd *cobra.Command, args []string, p *prepared) (failure, err error) {
	w := &watcher{client: d.docker.Client(), out: d.docker, stack: args[0]}
	for _, s := range p.Config.Services {
		w.services = append(w.services, args[0]+"_"+s.Name)
	}
	whole := cmd.Context()
	if err = w.begin(whole); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(whole)
	defer stop()
	var outcomes []outcome
	var unseen error
	var watching sync.WaitGroup
	converged := make(chan struct{})
	err = d.sendServices(ctx, cmd, args, p, func() {
		watching.Go(func() {
			defer stop()
			outcomes, unseen = w.await(ctx, converged)
		})
	})
	if close(converged); err != nil {
		stop()
	}
	watching.Wait()
	// docker's command fails for a paused update, too, and may notice it first.
	if outcomes == nil && err != nil && whole.Err() == nil {
		if all, _ := w.look(whole); slices.ContainsFunc(all, func(o outcome) bool { return o.condition == failed }) {
			outcomes = all
		}
	}
	if outcomes == nil {
		return nil, cmp.Or(err, unseen)
	}
	return w.report(whole, outcomes, isSet(cmd, "quiet")), nil
}

// sendServices runs docker's command. Before that waits for the tasks, the new volumes are filled
// and then sent is called.
func (d *deployer) sendServices(ctx context.Context, cmd *cobra.Command, args []string, p *prepared, sent func()) error {
	cli, ok := d.docker.(apiclient.Interceptor)
	if !ok {
		return d.dockerRun(cmd, args)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer cmd.SetContext(cmd.Context())
	cmd.SetContext(ctx)
	var unfilled error
	ordered := newInOrder(&untilEnded{APIClient: d.docker.Client(), out: d.docker.Out()}, args[0], p.Config.Services)
	ordered.warn = func(warnings ...string) { warn(d.docker, warnings...) }
	ordered.allSent = func() {
		if unfilled = p.folders.Fill(ctx, d.docker); unfilled != nil {
			stop()
			return
		}
		sent()
	}
	defer cli.Intercept(ordered)()
	err := d.dockerRun(cmd, args)
	return cmp.Or(unfilled, err)
}

func (d *deployer) setInput(text []byte) {
	d.docker.SetIn(streams.NewIn(io.NopCloser(bytes.NewReader(text))))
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
