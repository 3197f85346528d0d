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
	"skep/admin/release"
	"skep/store/object"
)

// prepared is a project as one server is to get it. Nothing has changed in the swarm yet.
type prepared struct {
	compose.Project
	server  target
	folders *folders.Plan
	// isNew is set if the server is known to have no service of the stack.
	isNew bool
	// kept has the steps for the secrets and configs that the server has found to be as they should.
	kept []api.StackStep
	// converted is nil until [prepared.convert] has succeeded.
	converted *conversion
}

// conversion has the request for a plan, and the objects that the server is to get.
type conversion struct {
	request api.StackRequest
	objects api.StackObjects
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
	o.NoDevices = s.levels.Highest < object.DevicesFormat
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
	p.isNew = s.runsAsCompose() && len(running) == 0
	if name := o.Files[0].Name; name != stdinName {
		project.File = filepath.Join(o.Dir, filepath.Base(name))
	}
	if p.folders, err = folders.Prepare(ctx, s.docker.Client(), s.levels, project); err != nil {
		return nil, err
	}
	p.Warnings = append(p.Warnings, p.consequences(running)...)
	return p, nil
}

// mounts says what the mounts become.
func (p *prepared) mounts() []string { return slices.Concat(p.folders.Lines(), p.Notes) }

func (p *prepared) printMounts() { printLines(p.server.docker.Out(), p.mounts()) }

// request returns the request for a plan. A node reads neither the user's disk nor their environment,
// so it gets one file in which nothing is left to look up, and only the data that the stack uses.
func (p *prepared) request() (req api.StackRequest, err error) {
	config, inline := *p.Config, maps.Clone(p.Inline)
	config.Secrets, config.Configs = maps.Clone(config.Secrets), maps.Clone(config.Configs)
	for _, secret := range p.folders.Unsent() { // their names stand for their data, which a plan has no room for
		config.Secrets[secret], inline[secret] = types.SecretConfig{Name: secret, File: secret}, []byte(secret)
	}
	req = api.StackRequest{Files: map[string][]byte{}, Translated: p.server.runsAsCompose(), Unset: p.Unset}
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

// convert makes the objects in the way in which the server makes a plan. It does that once, so what is
// deployed is what was checked.
func (p *prepared) convert(ctx context.Context) (*conversion, error) {
	if p.converted != nil {
		return p.converted, nil
	}
	req, err := p.request()
	if err != nil {
		return nil, err
	}
	all, err := compose.ReadObjects(ctx, p.Name, req)
	if err != nil {
		return nil, err
	}
	unsent := p.folders.Unsent()
	all.Secrets = slices.DeleteFunc(all.Secrets, func(s swarm.SecretSpec) bool { return slices.Contains(unsent, s.Name) })
	if err = release.CheckPayloads(all); err != nil {
		return nil, err
	}
	p.converted = &conversion{request: req, objects: all}
	return p.converted, nil
}

// check returns the error with which the server would refuse a step of the deployment, after it has
// taken the earlier ones. The plan is empty if the server cannot tell.
func (p *prepared) check(ctx context.Context, prune bool) (plan api.StackPlan, _ error) {
	converted, err := p.convert(ctx)
	if err != nil {
		return plan, fmt.Errorf("nothing is deployed: %w", err)
	}
	if !p.server.runsAsCompose() {
		return plan, nil
	}
	req := converted.request
	req.Prune, req.OnlyCheck = prune, true
	// A server reads less than a client does, and what it cannot read says nothing of the steps.
	if err = apiclient.Post(ctx, p.server.docker.Client(), route(p.Name, "plan"), req, &plan); err != nil && !isUnread(err) {
		return plan, fmt.Errorf("nothing is deployed: %w", err)
	}
	return plan, nil
}

// isUnread reports whether the server has refused a request for its form or size.
func isUnread(err error) bool {
	refusal, refused := errors.AsType[*apiclient.ServerError](err)
	return refused && refusal.Status == http.StatusBadRequest && api.IsUnread(refusal.Text)
}
