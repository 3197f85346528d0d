package folders

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	volumetypes "github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/store/labelspec"
	"skep/store/object"
)

// This file makes the changes to the swarm that must precede the services: folders on nodes, volumes, and the
// secrets that hold packed files. Each step skips what already exists, so a failed deployment can be repeated.

// Send creates the folders, volumes and secrets that the services need, and fills the new volumes. specs are the
// services of the release.
func (p *Plan) Send(ctx context.Context, out command.Streams, specs []swarm.ServiceSpec) error {
	if err := p.createOnNodes(ctx); err != nil { // first, because nodes refuse paths that they cannot write to
		return err
	}
	for _, v := range p.volumes {
		if err := p.declare(ctx, v); err != nil {
			return fmt.Errorf("prepare the volume of %s: %w", v.Key, err)
		}
	}
	for _, v := range p.mounts.Named {
		if !v.IsNew() {
			continue
		}
		if err := p.create(ctx, v.Request(p.swarm)); err != nil {
			return fmt.Errorf("create volume %s: %w", v.Name, err)
		}
	}
	if early := p.unfilled(false); len(early) > 0 {
		f := filler{client: p.client, swarm: p.swarm, out: out, specs: demands(ctx, p.client, p.swarm, specs)}
		if err := f.fillAll(ctx, early); err != nil {
			return fmt.Errorf("no service is changed: %w", err)
		}
	}
	if err := p.parts.send(ctx, p.client); err != nil {
		return fmt.Errorf("send the files of the stack: %w", err)
	}
	return nil
}

// Unsent returns the names of the secrets that the project refers to, and that [Plan.Send] would create.
func (p *Plan) Unsent() []string { return slices.Sorted(maps.Keys(p.parts.unsent)) }

// create creates a volume, marked as waiting for its first files (see fill.go).
func (p *Plan) create(ctx context.Context, req volumetypes.CreateRequest) error {
	req.Labels[api.StackLabel], req.Labels[labelspec.Fill] = p.swarm.Stack, labelspec.FillDeclared
	_, err := p.client.VolumeCreate(ctx, client.VolumeCreateOptions{Name: req.Name, Driver: object.VolumeDriver, DriverOpts: req.DriverOpts, Labels: req.Labels})
	return err
}

// declare creates the volume of a folder, or prepares an existing one.
func (p *Plan) declare(ctx context.Context, v *volume) error {
	if v.Filled {
		return p.prepareFilled(ctx, v)
	}
	req := volumetypes.CreateRequest{Name: v.Name, Labels: v.PathLabels()}
	if !v.targetComesLater {
		req.DriverOpts = v.DriverOptions
	}
	if v.From != nil {
		req.Labels[labelspec.From] = v.From.Node.ID + ":" + v.From.Path
	}
	if !v.Exists {
		if err := p.create(ctx, req); err != nil {
			return err
		}
	}
	if v.From == nil {
		return nil
	}
	return apiclient.Post(ctx, p.client, route(v.Name)+"/move", api.MoveRequest{Node: v.From.Node.ID}, nil)
}

// prepareFilled gives a volume a version if it has none, and the paths that are newly mounted from it.
func (p *Plan) prepareFilled(ctx context.Context, v *volume) error {
	if v.comparison == unedited && v.state.Given == "" && !p.swarm.Restricted {
		sentUntil := v.Created
		if v.Takes() { // all of its files are from a node, where tasks may have written them
			sentUntil = time.Time{}
		}
		if err := v.record(ctx, homeAsker(p.client, p.swarm), sentUntil); err != nil {
			return err
		}
	}
	for _, m := range v.Mounts {
		mounted := slices.ContainsFunc(p.swarm.Container(m.Service).Mounts, func(deployed mount.Mount) bool {
			return object.PlaceOf(deployed) == object.Place{Volume: v.Name, Path: v.Subpath(m.Source)}
		})
		comesWithVersion := v.sent && v.comparison != unedited
		if m.Folder != v.Folder || mounted || comesWithVersion && (m.Here.HasFiles() || v.Homeless || p.swarm.Restricted) {
			continue
		}
		if err := createSubpath(ctx, p.client, m); err != nil {
			return fmt.Errorf("mount %s: %w", m.Key, err)
		}
	}
	return nil
}

// record has the home note that a volume has this machine's version, so that later edits can reach it.
func (v *volume) record(ctx context.Context, ask asker, sentUntil time.Time) error {
	q := v.question()
	q.Record, q.Since = true, sentUntil
	q.Taken = v.From != nil
	_, err := ask(ctx, v.Name, q)
	return err
}

// createOnNodes creates the folders of bind mounts on the nodes that lack them, as Compose does.
func (p *Plan) createOnNodes(ctx context.Context) error {
	wanted := map[string][]*mounts.Node{}
	for _, h := range p.mounts.HostPaths {
		if h.Create {
			wanted[h.Source] = append(wanted[h.Source], h.Nodes...)
		}
	}
	for _, m := range p.mounts.Paths {
		if m.As == object.MountBind {
			wanted[m.NodePath] = append(wanted[m.NodePath], m.Nodes...)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(wanted)) {
		for _, n := range p.swarm.Where(func(n *mounts.Node) bool { return n.Answered && !n.Has(dir) && slices.Contains(wanted[dir], n) }) {
			request := api.HostPathsRequest{Paths: []string{dir}}
			if err := apiclient.Post(ctx, p.client, apiclient.Query(api.HostDirectoriesPath, "node", n.ID), request, nil); err != nil {
				return fmt.Errorf("nothing is deployed, because %s cannot be created: on %s: %w", dir, n.Name, err)
			}
		}
	}
	return nil
}

// createSubpath creates the path of a mount within its filled volume, without the files below it, if the volume lacks
// the path. The task could not start without it.
func createSubpath(ctx context.Context, c client.APIClient, m *mounts.Path) error {
	v := m.Folder
	if m.Source == v.Source {
		return nil
	}
	subpath := v.Subpath(m.Source)
	files := apiclient.VolumeFiles{APIClient: c}
	if _, err := files.ContainerStatPath(ctx, v.Name, client.ContainerStatPathOptions{Path: subpath}); !errdefs.IsNotFound(err) {
		return err
	}
	// The volume has the newest data, and a task may have deleted these files on purpose, so the user must decide.
	// After a copy from a node's folder there is no such error, because the tasks are already waiting.
	if m.Here.HasFiles() && v.From == nil {
		return fmt.Errorf("the path is missing from volume %s, and this deploy does not copy it: run 'skep volume cp %s %[1]s:%[3]s', or remove the path from this checkout",
			v.Name, m.Key, path.Dir("/"+subpath))
	}
	content := archive{source: m.Source, top: subpath, skip: func(string, bool) bool { return true }}.reader()
	defer content.Close()
	_, err := files.CopyToContainer(ctx, v.Name, client.CopyToContainerOptions{DestinationPath: "/", Content: content})
	return err
}
