package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/folders"
	"skep/admin/compose"
)

// prepared is a project as one server is to get it. Nothing has changed in the swarm yet.
type prepared struct {
	compose.Project
	server  target
	folders *folders.Plan
}

// lookup says whether the server looks into the images for the volumes that they declare.
type lookup int

const (
	noImages lookup = iota
	images
	imagesWithLogin
)

// load reads the files for the server, and returns the services that the stack has there, too.
func (s target) load(ctx context.Context, o compose.Options, look lookup) (p compose.Project, running map[string]swarm.ServiceSpec, err error) {
	o.NoLabels, o.Earlier = s.ignoresLabels(), !s.runsAsCompose()
	if s.runsAsCompose() {
		if o.Swarm, err = s.swarmOf(ctx, o.Stack); err != nil {
			return p, nil, err
		}
		running = o.Swarm.Services
		if look != noImages {
			o.Swarm.ImageVolumes = func(image string) ([]string, error) { return s.imageVolumes(ctx, image, look == imagesWithLogin) }
		}
	}
	if p, err = compose.Load(o); err == nil && p.Specification && o.Swarm != nil {
		keepExecutable(&p, running)
	}
	return p, running, err
}

// prepare reads the files for the server, and rewrites the project for nodes that lack its folder.
func (s target) prepare(ctx context.Context, o compose.Options, look lookup) (_ *prepared, err error) {
	p := &prepared{server: s}
	var running map[string]swarm.ServiceSpec
	if p.Project, running, err = s.load(ctx, o, look); err != nil {
		return nil, err
	}
	project := folders.Project{Project: &p.Project, Dir: o.Dir, Home: o.Variables["HOME"], AllowEmpty: s.allowEmpty}
	if name := o.Files[0].Name; name != stdinName {
		project.File = filepath.Join(o.Dir, filepath.Base(name))
	}
	if p.folders, err = folders.Prepare(ctx, s.docker.Client(), s.levels, project); err != nil {
		return nil, err
	}
	p.Warnings = append(p.Warnings, p.consequences(running)...)
	return p, nil
}

// printMounts prints what the mounts become.
func (p *prepared) printMounts() {
	for _, line := range slices.Concat(p.folders.Lines(), p.Notes) {
		fmt.Fprintln(p.server.docker.Out(), apiclient.Printable(line))
	}
}

// request returns the request for a plan. A node reads neither the user's disk nor their environment,
// so it gets one file in which nothing is left to look up, and only the data that the stack uses.
func (p *prepared) request() (req api.StackRequest, err error) {
	config, inline := *p.Config, maps.Clone(p.Inline)
	config.Secrets, config.Configs = maps.Clone(config.Secrets), maps.Clone(config.Configs)
	for _, secret := range p.folders.Unsent() { // their names stand for their data, which a plan has no room for
		config.Secrets[secret], inline[secret] = types.SecretConfig{Name: secret, File: secret}, []byte(secret)
	}
	req.Files, req.Translated = map[string][]byte{}, p.server.runsAsCompose()
	err = eachPayload(&config, func(_ string, o *types.FileObjectConfig) (unread error) {
		data, isInline := inline[o.File]
		if !isInline {
			data, unread = os.ReadFile(o.File)
		}
		o.File = fmt.Sprint("file", len(req.Files))
		req.Files[o.File] = data
		return unread
	})
	if err != nil {
		return req, err
	}
	text, err := compose.Print(&config)
	req.Compose = string(text)
	return req, err
}

// check returns the error with which the server would refuse a step of the deployment, after it has
// taken the earlier ones.
func (p *prepared) check(ctx context.Context, prune bool) error {
	if !p.server.runsAsCompose() {
		return nil
	}
	req, err := p.request()
	if err != nil {
		return err
	}
	req.Prune, req.OnlyCheck = prune, true
	err = apiclient.Post(ctx, p.server.docker.Client(), route(p.Name, "plan"), req, nil)
	refusal, refused := errors.AsType[*apiclient.ServerError](err)
	// A server reads less than a client does, and what it cannot read says nothing of the steps.
	unread := refused && refusal.Status == http.StatusBadRequest && api.IsUnread(refusal.Text)
	if err == nil || unread {
		return nil
	}
	return fmt.Errorf("nothing is deployed: %w", err)
}
