package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/compose"
)

// deployer implements "skep stack deploy". It reads a project, builds its images, uploads its files, and submits the
// release.
type deployer struct {
	input
	docker command.Cli
	// dockerRun is docker's own command.
	dockerRun               func(*cobra.Command, []string) error
	build, atomic, stopJobs bool
	// built has the ID of each image that this deploy has built, by its name.
	built map[string]string
	// dumps are the volumes of a copy that get their data only once their services exist.
	dumps []string
	// warned has the warnings that were printed. The server repeats those of its first check.
	warned map[string]bool
	// last has the warnings that need action. They are printed after the result, where they are not overlooked.
	last []string
}

func extendDeploy(cmd *cobra.Command, docker command.Cli) {
	d := &deployer{docker: docker, dockerRun: cmd.RunE, built: map[string]string{}, warned: map[string]bool{}}
	d.addFlags(cmd)
	cmd.Flags().BoolVar(&d.build, "build", false, "Build the images of services that have a build section (default true for a Compose project, false for a plain stack file)")
	cmd.Flags().BoolVar(&d.atomic, "atomic", true, "Deploy everything or nothing, and roll the stack back if the release fails")
	detach := cmd.Flags().Lookup("detach") // Docker's command defines it, and detaches by default
	_ = detach.Value.Set("false")
	detach.DefValue, detach.Usage = "false", "Exit without waiting for the result; the swarm still rolls a failed release back"
	addStopJobs(cmd, &d.stopJobs)
	cmd.RunE = d.run
}

func addStopJobs(cmd *cobra.Command, value *bool) {
	cmd.Flags().BoolVar(value, "stop-jobs", false, "Interrupt a running migration job instead of waiting for it to finish")
}

func (d *deployer) run(cmd *cobra.Command, args []string) error {
	if strings.Trim(args[0], " \t\n\"'") == "" {
		return d.dockerRun(cmd, args) // which refuses the name
	}
	if mode := resolveMode(cmd); mode != api.ResolveAlways && mode != api.ResolveChanged && mode != api.ResolveNever {
		return fmt.Errorf("invalid option %s for flag --resolve-image", mode)
	}
	o, first, s, err := d.read(cmd, d.docker, args[0])
	if errors.Is(err, errNotSkep) {
		return d.handToDocker(cmd, args)
	}
	if err != nil {
		return err
	}
	if !cmd.Flags().Changed("build") {
		d.build = first.Specification
	}
	defer func() { d.warn(d.last...) }()
	p, err := d.prepare(cmd, s, o, first)
	if err != nil {
		return err
	}
	return d.deploy(cmd, o, p)
}

// handToDocker runs Docker's own command, which reads only a Swarm stack file and has none of Skep's options.
func (d *deployer) handToDocker(cmd *cobra.Command, args []string) error {
	for _, name := range []string{"allow-empty", "allow-same-variables", "atomic", "build", "env-file", "from", "profile", "stop-jobs"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s cannot be used, because %w", name, errNotSkep)
		}
	}
	if detach := cmd.Flags().Lookup("detach"); !detach.Changed {
		_ = detach.Value.Set("true") // Docker's default
	}
	warn(d.docker, errNotSkep.Error()+", so the stack is deployed as 'docker stack deploy' does it")
	return d.dockerRun(cmd, args)
}

func resolveMode(cmd *cobra.Command) string {
	mode, _ := cmd.Flags().GetString("resolve-image") // docker's command defines it
	return mode
}

// prepare does everything that does not change the stack, so that most failures leave it untouched: it plans the
// mounts, asks the server for a dry run, and builds the images.
func (d *deployer) prepare(cmd *cobra.Command, s target, o compose.Options, project compose.Project) (*prepared, error) {
	ctx := cmd.Context()
	look := inspectImages
	if isSet(cmd, "with-registry-auth") {
		look = inspectImagesWithLogin
	}
	first := look
	if d.build && len(project.Builds) > 0 {
		first = skipImages // some of them do not exist yet
	}
	stop := d.explainWait(cmd, "the registries and the nodes, to check the images and the mounts")
	defer stop()
	p, err := s.prepare(ctx, o, first)
	if err != nil {
		return nil, err
	}
	if d.atomic && len(p.folders.Withheld) > 0 { // before the build, which takes long
		return nil, fmt.Errorf("nothing is deployed: %w", api.RefuseIncomplete(p.folders.Withheld, p.folders.Remedies))
	}
	checked, err := p.check(ctx, isSet(cmd, "prune"))
	if err != nil {
		return nil, err
	}
	stop() // a build prints its own progress
	ofBuilds, err := d.buildAll(ctx, p.checkout, project)
	if err != nil {
		return nil, err
	}
	if first != look { // the images exist now, so their volumes can be inspected
		if p, err = s.prepare(ctx, o, look); err != nil {
			return nil, err
		}
	}
	if s.copy.From != "" {
		if d.dumps, err = p.copyData(ctx); err != nil {
			return nil, err
		}
		// From here on it is a deploy of a stack whose volumes exist, so its directories get only the checkout's changes.
		s.copy.From = ""
		if p, err = s.prepare(ctx, o, look); err != nil {
			return nil, err
		}
	}
	printLines(d.docker.Out(), p.folders.News)
	p.checkedSteps = checked.Steps
	p.Warnings = append(p.Warnings, ofBuilds...)
	always, _ := p.Warnings.Split() // the server knows which of the others are new
	d.last = slices.Concat(always.Texts(), p.folders.Withheld, p.folders.Remedies)
	return p, nil
}

// explainWait says what the command is waiting for, unless stop is called soon.
func (d *deployer) explainWait(cmd *cobra.Command, what string) (stop func() bool) {
	if isSet(cmd, "quiet") {
		return func() bool { return false }
	}
	return time.AfterFunc(quietTime, func() { fmt.Fprintln(d.docker.Out(), "Waiting for", what) }).Stop
}

// isSet returns the value of a boolean flag of Docker's command.
func isSet(cmd *cobra.Command, name string) bool {
	value, _ := cmd.Flags().GetBool(name) // docker's command defines it
	return value
}

// warn prints the warnings that are new.
func (d *deployer) warn(warnings ...string) {
	var news []string
	for _, text := range warnings {
		if !d.warned[text] {
			news = append(news, text)
		}
		d.warned[text] = true
	}
	warn(d.docker, news...)
}

// deploy uploads what the services need, and makes the release.
func (d *deployer) deploy(cmd *cobra.Command, o compose.Options, p *prepared) error {
	ctx := cmd.Context()
	converted, err := p.convert(ctx)
	if err != nil {
		return err
	}
	objects := converted.objects
	file, fileErr := fileOf(o, p.Project)
	_, once := p.Warnings.Split()
	req := api.ReleaseRequest{
		Services: objects.Services, File: file, Unset: p.Unset, Mounts: p.folders.Lines, ResolveImage: resolveMode(cmd),
		Prune: isSet(cmd, "prune"), Atomic: d.atomic, AtOnce: p.folders.Pending(),
		Decided: p.Decided(), KeepImages: p.KeepImages, PullImages: p.PullImages, Inactive: p.Inactive,
		Commit: commitOf(ctx, o), BuiltIDs: d.built, StopJobs: d.stopJobs, Copy: p.copyOptions(),
		Warnings: once, Advice: once.Texts(), // a server of 1.2.0 reads only Advice
	}
	req.Decided.Mounts, req.Withheld = p.folders.Decisions, p.folders.Withheld
	if err = d.addImages(&req, p, isSet(cmd, "with-registry-auth")); err != nil {
		return err
	}
	if err = p.folders.Send(ctx, d.docker, objects.Services); err != nil {
		return err
	}
	stop := d.explainWait(cmd, "the registries, to look up the tags of the images")
	reply, err := p.server.submit(ctx, p.Name, req, objects, p.checkedSteps)
	stop()
	if err != nil {
		d.warn(once.Texts()...) // one of them may be the cause
		return fmt.Errorf("no service is changed: %w", p.folders.Explain(err))
	}
	f := &follower{
		docker: d.docker, stack: p.Name, warn: d.warn, quiet: isSet(cmd, "quiet"),
		detach:   isSet(cmd, "detach"),
		untilAll: req.AtOnce,
		fills:    p.folders.Awaited(),
		atomic:   d.atomic,
		allSent:  func() error { return p.folders.Finish(ctx, d.docker) },
	}
	followErr := p.server.whileLoading(ctx, d.dumps, func(ctx context.Context) error { return f.follow(ctx, reply) })
	if fileErr != nil {
		d.warn("the Compose file is not stored for the dashboard: " + fileErr.Error())
	}
	return followErr
}

// addImages lists the built images in a request. If login is set, it also adds the user's credentials for the
// registries of all images.
func (d *deployer) addImages(req *api.ReleaseRequest, p *prepared, login bool) error {
	for _, b := range p.Builds {
		if d.build {
			req.Built = append(req.Built, b.Image)
		}
	}
	if !login {
		return nil
	}
	req.Logins = api.RegistryLogins{}
	for _, spec := range req.Services {
		image := spec.TaskTemplate.ContainerSpec.Image
		name, parseErr := reference.ParseNormalizedNamed(image)
		if parseErr != nil || req.Logins.For(image) != nil {
			continue // an ID has no registry
		}
		token, err := command.RetrieveAuthTokenFromImage(d.docker.ConfigFile(), image)
		if err != nil {
			return err
		}
		if req.Logins[reference.Domain(name)], err = authconfig.Decode(token); err != nil {
			return err
		}
	}
	return nil
}
