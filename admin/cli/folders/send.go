package folders

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/containerd/errdefs"
	mounttypes "github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// This file makes the changes to the swarm that must precede the services: folders on nodes, volumes, and the
// secrets that hold packed files. Each step skips what already exists, so a failed deployment can be repeated.

// Send creates the folders, volumes and secrets that the services need. Tasks that mount a new volume wait until
// [Plan.Fill] has run.
func (p *Plan) Send(ctx context.Context) error {
	for _, h := range p.hostPaths { // first, because nodes refuse paths that they cannot write to
		if err := p.createOn(ctx, h.nodes, h.source, h.create); err != nil {
			return fmt.Errorf("nothing is deployed, because %s cannot be created: %w", h.source, err)
		}
	}
	for _, v := range p.volumes {
		if err := p.declare(ctx, v); err != nil {
			return fmt.Errorf("create the volume of %s: %w", p.key(v.source), err)
		}
		if err := p.ready(ctx, v); err != nil {
			return fmt.Errorf("prepare the volume of %s: %w", p.key(v.source), err)
		}
	}
	for _, v := range p.named {
		if err := p.declareNamed(ctx, v); err != nil {
			return fmt.Errorf("create volume %s: %w", v.name, err)
		}
	}
	if err := (packer{p}).sendTrees(ctx); err != nil {
		return fmt.Errorf("send the files of the stack: %w", err)
	}
	for _, m := range p.mounts {
		if err := cmp.Or(p.createOn(ctx, m.nodes, m.nodePath, m.kind == asBind), p.createInVolume(ctx, m)); err != nil {
			return fmt.Errorf("mount %s: %w", p.key(m.source), err)
		}
	}
	return nil
}

// CreatesVolumes reports whether [Plan.Send] creates a volume of the swarm for a named one.
func (p *Plan) CreatesVolumes() bool {
	return slices.ContainsFunc(p.named, func(v *named) bool { return v.ofSwarm && !v.exists })
}

// declare creates the volume for one of the project's paths, marked as waiting for its first files (see fill.go).
func (p *Plan) declare(ctx context.Context, v *volume) error {
	if v.exists || v.local {
		return nil
	}
	o := client.VolumeCreateOptions{Name: v.name, Driver: object.VolumeDriver, DriverOpts: v.options, Labels: p.labels(v)}
	o.Labels[api.StackLabel], o.Labels[labelspec.Fill] = p.Name, labelspec.FillDeclared
	if v.from != nil {
		o.Labels[labelspec.From] = v.from.node.id + ":" + v.from.path
	}
	// The backup target may be a secret of this stack, which is created only later. The volume then gets its
	// options from the services' mounts.
	if _, comesLater := p.Config.Secrets[v.options["backup"]]; comesLater {
		o.DriverOpts = nil
	}
	_, err := p.client.VolumeCreate(ctx, o)
	return err
}

// ready prepares a volume in two special cases. A volume that copies a node's folder is placed on that node. A
// volume that an earlier version of Skep filled, and that still equals the local folder, has its node record the
// folder's version, so that later edits can reach it.
func (p *Plan) ready(ctx context.Context, v *volume) (err error) {
	switch {
	case v.from != nil:
		err = apiclient.Post(ctx, p.client, route(v.name)+"/move", api.MoveRequest{Node: v.from.node.id}, nil)
	case v.claimable():
		_, err = p.ask(ctx, v.name, filetree.Question{Version: v.here.version, Since: v.created})
	}
	return err
}

// declareNamed creates a named volume of the file as a volume of the swarm.
func (p *Plan) declareNamed(ctx context.Context, v *named) error {
	if v.exists || !v.ofSwarm {
		return nil
	}
	o := client.VolumeCreateOptions{Name: v.name, Driver: object.VolumeDriver, Labels: orNew(maps.Clone(v.config.Labels))}
	// Managers below versionsLevel would refuse a second writing service, even one that a later file adds.
	if !p.swarm.managersShare {
		o.DriverOpts = map[string]string{"shared": "true"}
	}
	o.Labels[api.StackLabel], o.Labels[labelspec.Fill] = p.Name, labelspec.FillDeclared
	_, err := p.client.VolumeCreate(ctx, o)
	return err
}

// createOn creates the folder of a bind mount on the nodes that lack it, as Compose does. It does nothing unless
// wanted is set.
func (p *Plan) createOn(ctx context.Context, nodes []*node, dir string, wanted bool) error {
	for _, n := range nodes {
		if !wanted || !n.answered || n.has[dir] {
			continue
		}
		request := api.HostPathsRequest{Paths: []string{dir}}
		if err := apiclient.Post(ctx, p.client, apiclient.Query(api.HostDirectoriesPath, "node", n.id), request, nil); err != nil {
			return fmt.Errorf("on %s: %w", n.name, err)
		}
	}
	return nil
}

// createInVolume handles a new mount of a path inside a volume that is already filled. The volume must have that
// path for the task to start.
func (p *Plan) createInVolume(ctx context.Context, m *mount) error {
	v := m.volume
	if v == nil || !v.filled || m.source == v.source || v.comparison == arrives {
		return nil
	}
	mounted := func(deployed mounttypes.Mount) bool {
		return release.PlaceOf(deployed) == release.Place{Volume: v.name, Path: v.subpath(m.source)}
	}
	if slices.ContainsFunc(p.swarm.container(p.Name, m.service.Name).Mounts, mounted) {
		return nil
	}
	return p.createSubpath(ctx, m)
}

// createSubpath creates a mount's path in its volume, without the files below it, if the volume lacks the path.
func (p *Plan) createSubpath(ctx context.Context, m *mount) error {
	v := m.volume
	subpath := v.subpath(m.source)
	files := apiclient.VolumeFiles{APIClient: p.client}
	if _, err := files.ContainerStatPath(ctx, v.name, client.ContainerStatPathOptions{Path: subpath}); !errdefs.IsNotFound(err) {
		return err
	}
	// The volume has the newest data, and a task may have deleted these files on purpose, so the user must decide.
	// After a copy from a node's folder there is no such error, because the tasks are already waiting.
	if m.here.hasFiles() && v.from == nil {
		return fmt.Errorf("volume %s lacks it, and is not filled again: copy it there with skep volume cp %s %[1]s:%[3]s, or remove it here",
			v.name, p.key(m.source), path.Dir("/"+subpath))
	}
	content := archive{source: m.source, top: subpath, skip: func(string) bool { return true }}.reader()
	defer content.Close()
	_, err := files.CopyToContainer(ctx, v.name, client.CopyToContainerOptions{DestinationPath: "/", Content: content})
	return err
}

// Tidy removes the stack's secrets with packed files that are no longer used by a service, by the spec that it would
// roll back to, or by a task that is meant to run. Other secrets are never removed.
func (p *Plan) Tidy(ctx context.Context) error {
	if !p.swarm.asked {
		return nil
	}
	secrets, secretsErr := p.client.SecretList(ctx, client.SecretListOptions{Filters: p.ofStack()})
	services, servicesErr := p.client.ServiceList(ctx, client.ServiceListOptions{Filters: p.ofStack()})
	tasks, tasksErr := p.client.TaskList(ctx, client.TaskListOptions{Filters: p.ofStack().Add("desired-state", "running")})
	if err := cmp.Or(secretsErr, servicesErr, tasksErr); err != nil {
		return err
	}
	needed := map[string]bool{}
	need := func(spec swarm.TaskSpec) {
		for _, ref := range cmp.Or(spec.ContainerSpec, &swarm.ContainerSpec{}).Secrets {
			needed[ref.SecretID] = true
		}
	}
	for _, s := range services.Items {
		need(s.Spec.TaskTemplate)
		need(cmp.Or(s.PreviousSpec, &s.Spec).TaskTemplate)
	}
	for _, t := range tasks.Items {
		need(t.Spec)
	}
	for _, s := range secrets.Items {
		if needed[s.ID] || !api.IsPartName(s.Spec.Name) {
			continue
		}
		if _, err := p.client.SecretRemove(ctx, s.ID, client.SecretRemoveOptions{}); err != nil {
			return err
		}
	}
	return nil
}
