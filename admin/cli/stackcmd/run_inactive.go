package stackcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/admin/release"
)

// inactiveService lets "skep stack run" use a service of an inactive profile, which exists only in the Compose file. It
// creates the objects that this service needs, and changes nothing that the running services use.
type inactiveService struct {
	in    input
	login bool
}

func (i *inactiveService) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringSliceP(filesFlag, "c", nil, "Path to a Compose file, for a service that is not deployed")
	cmd.Flags().StringArrayVar(&i.in.envFiles, "env-file", nil, "Read the Compose file's variables from this file instead of .env")
	cmd.Flags().BoolVar(&i.login, "with-registry-auth", false, "Send registry authentication details for a service that is not deployed")
}

// complete reads a service from the local Compose files, and adds its task spec to a request. It returns notFound if
// the files do not have the service either.
func (i *inactiveService) complete(cmd *cobra.Command, docker command.Cli, stack, service string, req *api.RunRequest, notFound error) error {
	ctx := cmd.Context()
	name := compose.ServiceName(stack, service)
	o, err := i.in.options(cmd, docker.In(), stack)
	if errors.Is(err, errNoFile) {
		return notFound
	}
	s, askErr := askServer(ctx, docker)
	if err = cmp.Or(err, askErr); err != nil {
		return errors.Join(notFound, err)
	}
	switch project, known, err := s.load(ctx, o, skipImages); {
	case err != nil, !slices.Contains(project.Inactive, name), len(known.Services) == 0:
		return errors.Join(notFound, err)
	case project.Decided().ReadAs != known.Decided.ReadAs:
		return fmt.Errorf("stack %s was deployed from a Swarm stack file: specify that file with -c, and omit --env-file", stack)
	}
	o.Activate = service
	p, err := s.prepare(ctx, o, skipImages)
	if err != nil {
		return err
	}
	// The standard input and output belong to the command.
	defer docker.SetIn(docker.In())
	return i.send(ctx, loggedCli{Cli: docker, out: docker.Err()}, p, name, req)
}

// send builds and uploads what a service needs.
func (i *inactiveService) send(ctx context.Context, docker command.Cli, p *prepared, name string, req *api.RunRequest) error {
	converted, err := p.convert(ctx)
	if err != nil {
		return err
	}
	if p.folders.Pending() {
		return errors.New("the Compose file has changes that copy or move the stack's data: run 'skep stack deploy' first")
	}
	all := converted.objects
	spec := all.Services[slices.IndexFunc(all.Services, func(s swarm.ServiceSpec) bool { return s.Name == name })]
	d := &deployer{docker: docker, build: p.Specification, built: map[string]string{}}
	p.Builds = slices.DeleteFunc(p.Builds, func(b compose.Build) bool { return p.Name+"_"+b.Service != name })
	warnings, err := d.buildAll(ctx, p.checkout, p.Project)
	if err != nil {
		return err
	}
	warn(docker, warnings.Texts()...)
	images := api.ReleaseRequest{Services: []swarm.ServiceSpec{spec}}
	if err = d.addImages(&images, p, i.login); err != nil {
		return err
	}
	if err = p.folders.Send(ctx, docker, all.Services); err != nil {
		return err
	}
	deployed, err := docker.Client().ServiceList(ctx, client.ServiceListOptions{})
	if err != nil {
		return err
	}
	req.Task, req.Logins = &spec.TaskTemplate, images.Logins
	return release.Upload(ctx, docker.Client(), p.Name, ownObjects(all, req.Task, deployed.Items), nil, func(string, string) {})
}

// ownObjects returns a task's networks, and those of its secrets and configs that no deployed service has. The others
// stay as the last deploy has left them.
func ownObjects(all api.StackObjects, task *swarm.TaskSpec, deployed []swarm.Service) api.StackObjects {
	secrets, configs := map[string]bool{}, map[string]bool{}
	mark := func(c *swarm.ContainerSpec, isOwn bool) {
		for _, ref := range c.Secrets {
			secrets[ref.SecretName] = isOwn
		}
		for _, ref := range c.Configs {
			configs[ref.ConfigName] = isOwn
		}
	}
	mark(task.ContainerSpec, true)
	for _, s := range deployed {
		mark(cmp.Or(s.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}), false)
	}
	isUnused := func(n network.CreateRequest) bool {
		return !slices.ContainsFunc(task.Networks, func(a swarm.NetworkAttachmentConfig) bool { return a.Target == n.Name })
	}
	return api.StackObjects{
		Networks: slices.DeleteFunc(slices.Clone(all.Networks), isUnused),
		Secrets:  slices.DeleteFunc(slices.Clone(all.Secrets), func(s swarm.SecretSpec) bool { return !secrets[s.Name] }),
		Configs:  slices.DeleteFunc(slices.Clone(all.Configs), func(c swarm.ConfigSpec) bool { return !configs[c.Name] }),
	}
}
