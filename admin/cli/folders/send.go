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

// Send creates what the services need. Their tasks wait for the new volumes until [Plan.Fill].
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

func (p *Plan) declare(ctx context.Context, v *volume) error {
	if v.exists || v.local {
		return nil
	}
	o := client.VolumeCreateOptions{Name: v.name, Driver: object.VolumeDriver, DriverOpts: v.options, Labels: p.labels(v)}
	o.Labels[api.StackLabel], o.Labels[labelspec.Fill] = p.Name, labelspec.FillDeclared
	if v.from != nil {
		o.Labels[labelspec.From] = v.from.node.id + ":" + v.from.path
	}
	if _, comesLater := p.Config.Secrets[v.options["backup"]]; comesLater {
		o.DriverOpts = nil // the services bring them
	}
	_, err := p.client.VolumeCreate(ctx, o)
	return err
}

// ready puts a volume on the node whose folder it takes, or has its home note which version it has.
func (p *Plan) ready(ctx context.Context, v *volume) (err error) {
	switch {
	case v.from != nil:
		err = apiclient.Post(ctx, p.client, route(v.name)+"/move", api.MoveRequest{Node: v.from.node.id}, nil)
	case v.claimable():
		_, err = p.ask(ctx, v.name, filetree.Question{Version: v.here.version, Since: v.created})
	}
	return err
}

func (p *Plan) declareNamed(ctx context.Context, v *named) error {
	if v.exists || !v.ofSwarm {
		return nil
	}
	o := client.VolumeCreateOptions{Name: v.name, Driver: object.VolumeDriver, Labels: orNew(maps.Clone(v.config.Labels))}
	if !p.swarm.managersShare { // they would refuse a second writer, also one that a later file adds
		o.DriverOpts = map[string]string{"shared": "true"}
	}
	o.Labels[api.StackLabel], o.Labels[labelspec.Fill] = p.Name, labelspec.FillDeclared
	_, err := p.client.VolumeCreate(ctx, o)
	return err
}

// createOn makes the missing folder of a bind mount if that is wanted, as Compose does.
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

// createInVolume makes a folder that is mounted for the first time in a volume that lacks it. The
// volume has the newest data, so what this machine has there may have been deleted on purpose.
func (p *Plan) createInVolume(ctx context.Context, m *mount) error {
	v := m.volume
	if v == nil || !v.filled || m.source == v.source || v.comparison == arrives {
		return nil
	}
	mounted := func(was mounttypes.Mount) bool {
		return release.PlaceOf(was) == release.Place{Volume: v.name, Path: v.subpath(m.source)}
	}
	if slices.ContainsFunc(p.swarm.container(p.Name, m.service.Name).Mounts, mounted) {
		return nil
	}
	return p.createSubpath(ctx, m)
}

func (p *Plan) createSubpath(ctx context.Context, m *mount) error {
	v := m.volume
	subpath, files := v.subpath(m.source), apiclient.VolumeFiles{APIClient: p.client}
	if _, err := files.ContainerStatPath(ctx, v.name, client.ContainerStatPathOptions{Path: subpath}); !errdefs.IsNotFound(err) {
		return err
	}
	if m.here.hasFiles() && v.from == nil { // after a node's folder was taken, the tasks are waiting
		return fmt.Errorf("volume %s lacks it, and is not filled again: copy it there with skep volume cp %s %[1]s:%[3]s, or remove it here",
			v.name, p.key(m.source), path.Dir("/"+subpath))
	}
	content := archive{source: m.source, top: subpath, skip: func(string) bool { return true }}.reader()
	defer content.Close()
	_, err := files.CopyToContainer(ctx, v.name, client.CopyToContainerOptions{DestinationPath: "/", Content: content})
	return err
}

// Tidy removes the files that no service of the stack needs, not even for a rollback.
func (p *Plan) Tidy(ctx context.Context) error {
	if !p.swarm.asked {
		return nil
	}
	parts, partsErr := p.client.SecretList(ctx, client.SecretListOptions{Filters: p.ofStack()})
	services, servicesErr := p.client.ServiceList(ctx, client.ServiceListOptions{Filters: p.ofStack()})
	tasks, tasksErr := p.client.TaskList(ctx, client.TaskListOptions{Filters: p.ofStack().Add("desired-state", "running")})
	if err := cmp.Or(partsErr, servicesErr, tasksErr); err != nil {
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
	for _, s := range parts.Items {
		if needed[s.ID] || !api.IsPartName(s.Spec.Name) {
			continue
		}
		if _, err := p.client.SecretRemove(ctx, s.ID, client.SecretRemoveOptions{}); err != nil {
			return err
		}
	}
	return nil
}
